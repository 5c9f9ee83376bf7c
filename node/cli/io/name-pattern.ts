/** The patterns by which listings select names, such as `tenant-*`. */
import { topicMatches } from '../../../wire/model/topic-match.ts'

/** `*` stands for any text, as in a shell, and topic patterns such as `billing.#` match too. */
export function nameMatches(pattern: string, name: string): boolean {
  if (topicMatches(pattern, name)) return true
  const [first = '', ...parts] = pattern.split(/[*#]/)
  const last = parts.pop()
  if (last === undefined || !name.startsWith(first)) return false
  let at = first.length
  for (const part of parts) {
    const found = name.indexOf(part, at)
    if (found === -1) return false
    at = found + part.length
  }
  return name.slice(at).endsWith(last)
}
