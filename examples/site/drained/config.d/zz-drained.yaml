# Takes a host out of the lists for role=web. The name of this file sorts last, so that its tag wins.
# Check the result with "secgossip members", because a tag from "secgossip tags --set" overrides all files.
tag: {role: drained}
