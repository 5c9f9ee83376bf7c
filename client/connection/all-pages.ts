/** Reads a list that a node sends in pages. */
import type { Listing } from '../../wire/frames/queries.ts'

/** `query` fetches the page after a cursor. */
export async function readAllPages<Row>(query: (after: string) => Promise<Listing<Row>>): Promise<Row[]> {
  const pages: Row[][] = []
  for (let after: string | undefined = ''; after !== undefined;) {
    const answer = (await query(after)) as Exclude<Listing<Row>, Row[]>
    pages.push(answer.rows)
    after = answer.next
  }
  return pages.flat()
}
