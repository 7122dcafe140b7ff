package rpcauth

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file checks the grants for ReportQuery and WaitQuery.

// OutcomeGrant allows a client to ask for the states of events whose ids it knows, and nothing else.
const OutcomeGrant Grant = "query:_outcome"

// questionNameField is the number of the field "name" in a RunQuestion. The RPC API is above this package.
const questionNameField = 4

// requireReportGrant returns nil if the token may ask about ids. Any event grant is enough, because the answer has only
// states and filters, and only the event's client and the hosts know the id.
func requireReportGrant(token *Token) error {
	if hasVerb(token.Grants, FireEvent) || hasVerb(token.Grants, Monitor) {
		return nil
	}
	return token.Require(OutcomeGrant)
}

// requireQuestionGrant returns nil if the token may read each name in an encoded RunQuestion.
func requireQuestionGrant(token *Token, question []byte) error {
	for len(question) > 0 {
		number, kind, size := protowire.ConsumeField(question)
		if size < 0 {
			return fmt.Errorf("question: %w: %w", ErrMalformed, protowire.ParseError(size))
		}
		if number == questionNameField && kind == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(question)
			name, _ := protowire.ConsumeString(question[tagSize:]) // ConsumeField has checked the length
			if err := token.RequireValueRead(findGrantedName(name)); err != nil {
				return err
			}
		}
		question = question[size:]
	}
	return nil
}
