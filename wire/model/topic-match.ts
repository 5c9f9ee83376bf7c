/**
 * Whether a topic matches a pattern, in which `*` is one word and `#` is zero or more words. After a mismatch, the
 * search backtracks only to the most recent `#`, which can absorb any words that an earlier `#` could. So the cost is
 * at most the length of the pattern times the length of the topic.
 */
export function topicMatches(pattern: string, topic: string): boolean {
  if (pattern === topic || pattern === '#') return true
  const parts = pattern.split('.')
  const words = topic.split('.')
  let part = 0
  /**
   * The backtracking point for a mismatch: the position after the pattern's most recent `#`, and the position in the
   * topic to retry from.
   */
  let resumePart = -1
  let resumeWord = 0
  for (let word = 0; word < words.length;) {
    if (parts[part] === '#') {
      resumePart = ++part
      resumeWord = word
    } else if (parts[part] === '*' || parts[part] === words[word]) {
      part++
      word++
    } else {
      if (resumePart < 0) return false
      part = resumePart
      word = ++resumeWord
    }
  }
  while (parts[part] === '#') part++
  return part === parts.length
}
