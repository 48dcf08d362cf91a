# An eventually consistent counter: only the final reads must show the sum.
(.state // 0) as $sum
| if .f == "add" then $sum + .value
  elif .f == "read" or (.known | not) or .result == $sum then $sum
  else empty end
