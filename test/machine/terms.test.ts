import { expect, it } from 'vitest'
import { Machine } from '../../node/machine/machine.ts'
import { endOfLog, includesPoint, isForgotten, TERMS_KEPT_MAX } from '../../wire/model/links/term-history.ts'
import { fc } from '../support/property.ts'
import { bytesOf, restoredFrom } from './support/checkpoints.ts'
import { encodeFrame, entryOf } from './support/frames.ts'

const advance = encodeFrame({ kind: 'node', command: { type: 'advance' } })
const termsOf = (machine: Machine) => machine.lastTerms(2 * TERMS_KEPT_MAX)
const copyOf = (machine: Machine) => restoredFrom(bytesOf(machine.checkpoint()))

function apply(machine: Machine, isNewTerm: boolean, timeMs: number) {
  const term = (machine.lastTerms(1)[0]?.term ?? 1) + Number(isNewTerm)
  machine.apply(machine.appliedIndex + 1, term, entryOf(timeMs, [advance]))
  return endOfLog(machine.lastTerms(1))
}

function machineAt6(): Machine {
  const machine = new Machine()
  machine.raise(6)
  return machine
}

it('after a rollback to a checkpoint, the terms include exactly the points up to that checkpoint', async () => {
  const elections = fc.array(fc.boolean(), { maxLength: 6 })
  const property = fc.property(elections, elections, elections, (before, undone, after) => {
    let timeMs = 1_000
    const machine = machineAt6()
    const kept = before.map((isNew) => apply(machine, isNew, ++timeMs))
    const copy = copyOf(machine)
    expect(termsOf(copy)).toEqual(termsOf(machine))
    const lost = undone.map((isNew) => apply(machine, isNew, ++timeMs))
    for (const isNew of [true, ...after]) apply(copy, isNew, ++timeMs)
    expect([...kept, ...lost].filter((point) => includesPoint(termsOf(copy), point))).toEqual(kept)
  })
  await fc.assert(property, { numRuns: 30 })
})

it('the oldest term is forgotten at the limit', () => {
  const machine = machineAt6()
  for (let i = 0; i <= TERMS_KEPT_MAX; i++) apply(machine, true, 1_000 + i)
  const terms = termsOf(copyOf(machine))
  expect(terms).toHaveLength(TERMS_KEPT_MAX)
  expect([terms[0]!.term, isForgotten(terms, terms[0]!.firstMs - 1), isForgotten(terms, terms[0]!.firstMs)]).toEqual([
    3,
    true,
    false,
  ])
})
