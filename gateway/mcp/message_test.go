package mcp

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func toolCall(params string) string {
	return `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{` + params + `}}`
}

var malformed = map[string]int{
	``:                                 codeParse,
	"\ufeff" + toolCall(`"name":"a"`):  codeParse,
	toolCall("\"name\":\"a\xff\""):     codeParse,
	toolCall(`"name":"\ud800"`):        codeParse,
	`[` + toolCall(`"name":"a"`) + `]`: codeInvalidRequest,
	toolCall(`"name":"a"`) + `{}`:      codeInvalidRequest,

	toolCall(`"name":"a","n\u0061me":"b"`):                codeInvalidRequest,
	toolCall(`"name":"a","Name":"b"`):                     codeInvalidRequest,
	toolCall(`"name\u0000x":"b","name":"a"`):              codeInvalidRequest,
	toolCall(`"name":"a","argumentſ":{}`):                 codeInvalidRequest,
	toolCall(`"name":"a","urı":"b"`):                      codeInvalidRequest,
	toolCall(`"name":"a","task_id":"b"`):                  codeInvalidRequest,
	toolCall(`"name":"a","meta":{}`):                      codeInvalidRequest,
	toolCall(`"name":"a","arguments":{"k":1,"\u212a":2}`): codeInvalidRequest,
	toolCall(`"name":"a","arguments":"{}"`):               codeInvalidRequest,
	toolCall(`"name":["a"]`):                              codeInvalidRequest,
	toolCall(`"name":"a\u0000b"`):                         codeInvalidParams,
	toolCall(``):                                          codeInvalidParams,

	toolCall(`"name":"a","x":` + strings.Repeat("[", 63) + strings.Repeat("]", 63)): codeInvalidRequest,

	`{"jsonrpc":"2.0","id":1,"method":"ping","paramſ":{}}`:          codeInvalidRequest,
	`{"jsonrpc":"2.0","id":1,"result":{},"Method":"tools/call"}`:    codeInvalidRequest,
	`{"jsonrpc":"2.0","id":1,"result":{},"method":"tools/call"}`:    codeInvalidRequest,
	`{"jsonrpc":"2.0","method":"tools/call","params":{"name":"a"}}`: codeInvalidRequest,
	`{"jsonrpc":"2.0","id":null,"method":"ping"}`:                   codeInvalidRequest,
	`{"jsonrpc":"2.0","id":1.5,"method":"ping"}`:                    codeInvalidRequest,
	`{"jsonrpc":"2.0","id":9007199254740993,"method":"ping"}`:       codeInvalidRequest,
	`{"jsonrpc":"2.0","id":1,"method":"notifications/x"}`:           codeInvalidRequest,
	`{"jsonrpc":"2.0","id":1,"method":"completion/complete"}`:       codeInvalidParams,
	`{"id":1,"method":"ping"}`:                                      codeInvalidRequest,
}

var wellFormed = []string{
	toolCall(`"name":"a","arguments":null`),
	toolCall(` "n\u0061me" : "a\\" , "arguments" : {"env":{"path":"\"}","PATH":[1,{}]},"n":1e999}`),
	toolCall(`"name":"a","x":` + strings.Repeat("[", 62) + strings.Repeat("]", 62)),
	`{"jsonrpc":"2.0","id":"","result":{}}`,
	`{"jsonrpc":"2.0","id":null,"error":{"code":-32700,"message":"x"}}`,
	`{"jsonrpc":"2.0","method":"notifications/initialized"}`,
	`{"jsonrpc":"2.0","id":0,"method":"tasks/get","params":{"taskId":"t"}}`,
}

func TestAmbiguousMessagesAreRefused(t *testing.T) {
	for text, code := range malformed {
		_, refusal := Parse([]byte(text))
		require.NotNil(t, refusal, text)
		require.Equal(t, code, refusal.rpcCode, text)
	}
	for _, text := range wellFormed {
		_, refusal := Parse([]byte(text))
		require.Nil(t, refusal, text)
	}
}

// FuzzParse compares Parse with encoding/json, which ignores case and keeps the last of two members.
func FuzzParse(f *testing.F) {
	for text := range malformed {
		f.Add([]byte(text))
	}
	for _, text := range wellFormed {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, refusal := Parse(data)
		if refusal != nil {
			require.True(t, json.Valid(refusal.Response(m)))
			return
		}
		var server struct {
			Method string
			Params struct {
				Name, URI, TaskID string
				Arguments         json.RawMessage
			}
		}
		require.NoError(t, json.Unmarshal(m.Data, &server))
		p := server.Params
		require.Equal(t, []string{server.Method, p.Name, p.URI, p.TaskID, strings.TrimPrefix(string(p.Arguments), "null")},
			[]string{m.Method, m.name, m.uri, m.task, string(m.arguments)})
		require.Equal(t, m.task, valueOf(data).get("params", "taskId").text())
		require.Equal(t, m.ID, valueOf(data).get("id").id())
	})
}
