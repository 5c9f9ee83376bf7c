/** Finds the keys that meshmq's SCAN hides from the user of either side. Neither the copy nor the comparison would miss them. */
import { counted } from '../../../wire/counted.ts'
import { retrying } from './connection.ts'
import { refusalOf } from './probes.ts'
import { bytesOfText } from './resp.ts'
import type { Migration } from './server.ts'

export interface HiddenKeys {
  readonly side: 'source' | 'destination'
  readonly count: number
  /** Says that the selection reaches beyond what the user can see. Undefined if the hidden keys may all be unselected. */
  readonly problem: string | undefined
  /** Whether the server's number of keys has changed meanwhile, so that `count` may be wrong. */
  readonly isEstimate: boolean
}

/** Returns one item for each side that hides keys. */
export async function hiddenKeys(migration: Migration): Promise<HiddenKeys[]> {
  return [await hiddenAt(migration, 'source'), await hiddenAt(migration, 'destination')].flatMap((each) => each ?? [])
}

async function hiddenAt(migration: Migration, side: HiddenKeys['side']): Promise<HiddenKeys | undefined> {
  const { [side]: server, pairs, match } = migration
  if (!server.isMeshmq || server.info.sees_all_keys === '1') return undefined
  const databases = pairs.map(({ from, to }) => (side === 'source' ? from : to))
  const sizes = async () => {
    await retrying(() => server.refresh())
    return databases.map(({ size }) => size)
  }
  const before = await sizes()
  const listed = pairs.map(() => 0)
  for (const [i, database] of databases.entries())
    for await (const { keys } of database.pages(undefined)) listed[i]! += keys.length
  const after = await sizes()
  let [count, isSelected] = [0, match === undefined]
  for (const [i, { markers, connection }] of databases.entries()) {
    const hidden = Math.min(before[i]!, after[i]!) - markers.size - listed[i]!
    if (hidden <= 0) continue
    count += hidden
    // No server may tell which hidden keys match a pattern, since that would reveal their names.
    const example = bytesOfText(exampleOf(match ?? ''))
    isSelected ||= (await retrying(() => refusalOf(connection, [['EXISTS', example]]))) !== undefined
  }
  if (count === 0) return undefined
  const problem = `the ${side} has ${counted(count, 'more key')} than its user can list: give a user who may read all, or a --match that selects only this user's keys`
  return { side, count, problem: isSelected ? problem : undefined, isEstimate: before.join() !== after.join() }
}

/** Returns a key that the pattern of SCAN matches. */
function exampleOf(glob: string): string {
  return glob.replace(/\\(.)|\[\^[^\]]*\]?|\[\\?(.)[^\]]*\]?|[*?]/gs, (_, escaped, first) => escaped ?? first ?? 'x')
}

export function hiddenWarning({ side, count }: HiddenKeys): string {
  return `the ${side} has ${counted(count, 'key')} that its user cannot see: any of them that --match selects is neither ${side === 'source' ? 'copied' : 'replaced'} nor compared`
}
