import { expect, it } from 'vitest'
import { untilSupported } from '../../../client/connection/feature-gate.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { watched } from '../support/scene.ts'

/** A call that needs version 4. The client's node answers with these versions, or fails with these errors, one after the other. */
function waiting(answers: readonly (number | ErrorCode)[]) {
  const clock = new ManualClock()
  const left = [...answers]
  const status = async () => {
    const answer = left.length > 1 ? left.shift() : left[0]
    if (typeof answer === 'string') throw new MeshError(answer, 'no node answers')
    return { machine: { version: answer, waitsFor: [] } }
  }
  return { clock, called: watched(untilSupported({ clock, status }, 4, 'such setting', 5_000)) }
}

it('A call that needs a newer machine version survives a time without a node', async () => {
  const { clock, called } = waiting([3, 'Connection', 'Timeout', 4])
  await clock.advance(2_000)
  expect(called).toMatchObject({ isSettled: true, value: 3_500 })
})

it.each(['Connection', 'Unsupported'] as const)(
  'A call that needs a newer machine version fails with %s at its deadline',
  async (code) => {
    const { clock, called } = waiting(code === 'Unsupported' ? [3] : [code])
    await clock.advance(4_400)
    expect(called.isSettled).toBe(false)
    await clock.advance(600)
    expect(called.error).toMatchObject({ code })
  },
)

it('A call that needs a newer machine version fails at once when the client is closed', async () => {
  const { clock, called } = waiting(['Closed'])
  await clock.settle()
  expect(called.error).toMatchObject({ code: 'Closed' })
})
