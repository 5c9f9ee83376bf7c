/**
 * Whether a pattern matches a topic, by the rules in docs/PROTOCOL.md: `*` is one word, `#` any number of words. The
 * code is not shared with the node, since a checker must not rely on the code that it tests.
 */
export function matches(pattern: string, topic: string): boolean {
  return matchesFrom(pattern.split('.'), 0, topic.split('.'), 0)
}

function matchesFrom(pattern: readonly string[], p: number, topic: readonly string[], t: number): boolean {
  if (p === pattern.length) return t === topic.length
  if (pattern[p] === '#') {
    for (let skip = t; skip <= topic.length; skip++) if (matchesFrom(pattern, p + 1, topic, skip)) return true
    return false
  }
  if (t === topic.length) return false
  return (pattern[p] === '*' || pattern[p] === topic[t]) && matchesFrom(pattern, p + 1, topic, t + 1)
}
