/** Reads a list that a node sends in pages. */
import type { Listing } from '../../wire/frames/queries.ts'

/** `query` fetches the page after a cursor. A node of an older release sends the whole list at once. */
export async function readAllPages<Row>(query: (after: string) => Promise<Listing<Row>>): Promise<Row[]> {
  const pages: Row[][] = []
  for (let after: string | undefined = ''; after !== undefined; ) {
    const answer = await query(after)
    if (Array.isArray(answer)) return answer
    pages.push(answer.rows)
    after = answer.next
  }
  return pages.flat()
}
