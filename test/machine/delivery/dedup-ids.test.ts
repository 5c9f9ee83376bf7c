/** The table of dedup ids, compared with a plain Map. */
import { expect, it } from 'vitest'
import { DedupIds, type IdsSnapshot } from '../../../node/machine/state/dedup/ids.ts'
import { DedupKey, nameText } from '../../../node/machine/state/dedup/key.ts'
import { fc, runs } from '../../support/property.ts'

interface Known {
  readonly sequence: number
  readonly untilMs: number
}

/** The names of 40 ids whose rows have the same bucket, as long as there are few buckets, and one of two bits in it. */
const alike: string[] = []
for (let i = 0; alike.length < 40; i++) if ((new DedupKey(`t ${i}`).hash & 0xf00000ff) === 0) alike.push(`t ${i}`)

const name = fc.oneof(
  fc.constantFrom(...alike),
  fc.nat({ max: 400 }).map((number) => `t ${number}`),
  fc.string({ unit: 'binary', maxLength: 20 }).map((id) => `日.本 ${id}`),
)
const step = fc.record({
  names: fc.array(name, { maxLength: 60 }),
  forMs: fc.constantFrom(1, 400, 9_000, 1e8),
  passMs: fc.nat({ max: 900 }),
})

function namesIn(snapshot: IdsSnapshot): string[] {
  const names: string[] = []
  while (snapshot.left > 0) names.push(nameText(snapshot.next().name))
  return names
}

it('Ids are found until they expire, and removed in the following second', async () => {
  const check = (steps: readonly { names: string[]; forMs: number; passMs: number }[]) => {
    const ids = new DedupIds()
    const known = new Map<string, Known>()
    /** The keys that are not removed yet, with the second in which they will be. */
    let kept: [name: string, second: number][] = []
    let nowMs = 0
    let sequence = 0
    const snapshots: [IdsSnapshot, string[]][] = []
    for (const { names, forMs, passMs } of steps) {
      for (const text of names) {
        const former = known.get(text)
        const expected =
          former !== undefined && former.untilMs > nowMs ? { session: 7, sequence: former.sequence } : undefined
        expect(ids.find(new DedupKey(text), nowMs)).toEqual(expected)
        if (expected !== undefined) continue
        const untilMs = nowMs + forMs
        ids.add(new DedupKey(text), { session: 7, sequence: ++sequence }, untilMs, nowMs)
        known.set(text, { sequence, untilMs })
        kept.push([text, Math.ceil(untilMs / 1000)])
      }
      kept.sort(([, a], [, b]) => a - b)
      snapshots.push([ids.snapshot(), kept.map(([text]) => text)])
      nowMs += passMs
      while (ids.forget(nowMs, 50) > 0) {}
      kept = kept.filter(([, second]) => 1000 * second > nowMs)
      expect(ids.size).toBe(kept.length)
      expect(ids.characters).toBe(kept.reduce((sum, [text]) => sum + text.length, 0))
    }
    for (const [snapshot, expected] of snapshots) expect(namesIn(snapshot)).toEqual(expected)
  }
  await fc.assert(fc.property(fc.array(step, { maxLength: 30, size: 'max' }), check), { numRuns: runs(60) })
})
