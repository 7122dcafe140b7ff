package trustlist

// Step is a point at which the procedure has changed the home or the cluster. The command may stop after each step.
type Step string

// The steps for a stolen laptop, in chronological order.
const (
	EmergencyStored Step = "emergency-stored"
	ListSent        Step = "list-sent"
	ClientReplaced  Step = "client-replaced"
	ProgressStored  Step = "progress-stored"
	RootKeyMade     Step = "root-key-made"
	RootKeyReplaced Step = "root-key-replaced"
	LastListSent    Step = "last-list-sent"
	ClientCertified Step = "client-certified"
)

// Observer is a function that runs after each step. It may be nil.
type Observer func(Step)

func (o Observer) notify(step Step) {
	if o != nil {
		o(step)
	}
}
