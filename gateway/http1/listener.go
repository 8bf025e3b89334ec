package http1

import "net"

// Listener applies Socket to the connections of a TCP listener.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Socket(conn.(*net.TCPConn)), nil
}
