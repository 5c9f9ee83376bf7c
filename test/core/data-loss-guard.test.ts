import { describe, expect, it } from 'vitest'
import { DataLossGuard } from '../../node/core/data-loss-guard.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { Machine } from '../../node/machine/index.ts'

/** Returns the reaction of a node with the boot id `ownBoot` to the boot ids that its peers report. */
function proofs(previousBootId: number, ownBoot: number, known: readonly number[]): string[] {
  const forgotten: string[] = []
  const storage = { bootId: ownBoot, previousBootId, clearDoubt: async () => {}, raiseDoubt: async () => 1 }
  const driver = { reportDataLoss: (why: string) => void forgotten.push(why), beginDoubt() {} }
  const guard = new DataLossGuard({
    storage,
    logger: silentLogger,
    replica: { driver, machine: new Machine() },
    onFatal: () => expect.unreachable(),
  })
  for (const bootId of known) guard.onKnownBoot('n2', bootId)
  return forgotten
}

describe('a node whose peers know a start of this node', () => {
  it('that its directory has no record of runs on an older copy of the directory, and reports this once', () => {
    expect(proofs(1_000, 9_000, [5_000, 5_000, 6_000])).toEqual([
      'n2 knows of a start of this node at 1970-01-01T00:00:05.000Z, but the last one that the directory remembers was at 1970-01-01T00:00:01.000Z',
    ])
  })

  it.each([
    ['that was its last one', 5_000, [5_000]],
    ['that was before its last one, since they lag', 5_000, [1_000]],
    ['that is this one', 5_000, [9_000]],
    ['of a former directory, when its own is new', 0, [5_000]],
  ])('%s has lost nothing', (_, former, known) => {
    expect(proofs(former, 9_000, known)).toEqual([])
  })
})
