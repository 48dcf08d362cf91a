# The result is the argument. There is no state.
if (.known | not) or .result == .value then null else empty end
