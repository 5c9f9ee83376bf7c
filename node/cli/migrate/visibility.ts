/** Finds the keys that meshmq's SCAN hides from the source's user. Neither the copy nor the comparison would miss them. */
import { retrying } from './connection.ts'
import { refusalOf } from './probes.ts'
import { bytesOfText } from './resp.ts'
import type { Migration } from './server.ts'

export interface HiddenKeys {
  readonly count: number
  /** Says that the selection reaches beyond what the user can see. Undefined if the hidden keys may all be unselected. */
  readonly problem: string | undefined
  /** Whether the source's number of keys has changed meanwhile, so that `count` may be wrong. */
  readonly isEstimate: boolean
}

export async function hiddenKeys({ source, pairs, match }: Migration): Promise<HiddenKeys | undefined> {
  if (!source.isMeshmq || source.info.sees_all_keys === '1') return undefined
  const sizes = async () => {
    await retrying(() => source.refresh())
    return pairs.map(({ from }) => from.size)
  }
  const before = await sizes()
  const listed = pairs.map(() => 0)
  for (const [i, { from }] of pairs.entries())
    for await (const { keys } of from.scan(undefined)) listed[i]! += keys.length
  const after = await sizes()
  let [count, isSelected] = [0, match === undefined]
  for (const [i, { from }] of pairs.entries()) {
    const hidden = Math.min(before[i]!, after[i]!) - from.markers.size - listed[i]!
    if (hidden <= 0) continue
    count += hidden
    // No server may tell which hidden keys match a pattern, since that would reveal their names.
    const example = bytesOfText(exampleOf(match ?? ''))
    isSelected ||= (await retrying(() => refusalOf(from.connection, [['EXISTS', example]]))) !== undefined
  }
  if (count === 0) return undefined
  const problem = `the source has ${count} more keys than its user can list: give a user who may read all, or a --match that selects only this user's keys`
  return { count, problem: isSelected ? problem : undefined, isEstimate: before.join() !== after.join() }
}

/** Returns a key that the pattern of SCAN matches. */
function exampleOf(glob: string): string {
  return glob.replace(/\\(.)|\[\^[^\]]*\]?|\[\\?(.)[^\]]*\]?|[*?]/gs, (_, escaped, first) => escaped ?? first ?? 'x')
}

export function hiddenWarning({ count }: HiddenKeys): string {
  return `the source has ${count} keys that its user cannot see: any of them that --match selects is neither copied nor compared`
}
