/**
 * Whether a topic matches a pattern: `*` is one word, `#` zero or more. After a mismatch only the last `#` consumes one
 * more word, since it can match whatever an earlier one could. So the cost is at most the product of the two lengths.
 */
export function topicMatches(pattern: string, topic: string): boolean {
  if (pattern === topic || pattern === '#') return true
  const parts = pattern.split('.')
  const words = topic.split('.')
  let part = 0
  /** Where matching resumes after a mismatch: the pattern's word after its last `#`, and the topic's word to try. */
  let resumePart = -1
  let resumeWord = 0
  for (let word = 0; word < words.length; ) {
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
