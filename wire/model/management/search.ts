/** The search in the names of a list, which the nodes and the dashboard share. */
import { decodeName } from '../name-escape.ts'

/**
 * Returns a test for the names that contain the text, ignoring case. A name with escapes is also found as the clients of
 * other protocols write it: `big orders` finds `big%20orders`.
 */
export function searching(search = ''): (name: string) => boolean {
  if (search === '') return () => true
  const wanted = search.toLowerCase()
  const hasText = (name: string): boolean => name.toLowerCase().includes(wanted)
  return (name) => hasText(name) || (name.includes('%') && hasText(decodeName(name)))
}
