// Package archtest enforces the rules that the compiler does not: which package may import which, and a few coding
// conventions. It contains only tests. Each failure names the file, the line, the rule and its reason.
//
// The rules are data in rules_test.go. To change the architecture, change that file.
package archtest
