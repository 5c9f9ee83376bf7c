import { expect, it } from 'vitest'
import { FeatureGate, untilSupported } from '../../../client/connection/feature-gate.ts'
import { type ErrorCode, MeshError } from '../../../wire/errors.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../../wire/machine-version.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { watched } from '../support/scene.ts'

/** A call that needs the newest version. The client's node answers with these versions, or fails with these errors, one after the other. */
function waiting(answers: readonly (number | ErrorCode)[]) {
  const clock = new ManualClock()
  const left = [...answers]
  const status = async () => {
    const answer = left.length > 1 ? left.shift() : left[0]
    if (typeof answer === 'string') throw new MeshError(answer, 'no node answers')
    return { machine: { version: answer!, waitsFor: [] } }
  }
  return { clock, called: watched(untilSupported({ clock, status }, MACHINE_VERSION, 'such setting', 5_000)) }
}

it('A call that needs a newer machine version survives a time without a node', async () => {
  const { clock, called } = waiting([MACHINE_VERSION_MIN, 'Connection', 'Timeout', MACHINE_VERSION])
  await clock.advance(2_000)
  expect(called).toMatchObject({ isSettled: true, value: 3_500 })
})

it.each(['Connection', 'Unsupported'] as const)(
  'A call that needs a newer machine version fails with %s at its deadline',
  async (code) => {
    const { clock, called } = waiting(code === 'Unsupported' ? [MACHINE_VERSION_MIN] : [code])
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

/** The gate of a client whose cluster runs the previous release's version, until the test changes `machine.version`. */
function beforeUpgrade() {
  const clock = new ManualClock()
  const machine = { version: MACHINE_VERSION_MIN, waitsFor: ['n3 runs the previous release'] }
  const asked: number[] = []
  const status = async () => {
    asked.push(clock.now())
    return { machine }
  }
  return { clock, machine, asked, gate: new FeatureGate({ clock, status }) }
}

it("The previous release's version is in force without a query, also after a lost session", async () => {
  const { gate, asked } = beforeUpgrade()
  gate.learn(MACHINE_VERSION)
  gate.forget()
  expect(await gate.until(MACHINE_VERSION_MIN, 'queues', 5_000)).toBe(5_000)
  expect([gate.isInForce(MACHINE_VERSION), asked]).toEqual([false, []])
})

it('Calls that wait for the upgrade continue in their order, without those that were aborted', async () => {
  const { clock, machine, gate } = beforeUpgrade()
  const order: string[] = []
  const call = (name: string, signal?: AbortSignal) =>
    gate.until(MACHINE_VERSION, name, 5_000, signal).then(() => order.push(name))
  const abort = new AbortController()
  void call('first')
  const aborted = [watched(call('aborted', abort.signal)), watched(call('aborted before', AbortSignal.abort()))]
  await clock.advance(250)
  abort.abort()
  const drained = watched(gate.drained())
  await clock.settle()
  expect([order, gate.isWaitedFor, drained.isSettled]).toEqual([[], true, false])
  machine.version = MACHINE_VERSION
  void call('second')
  await clock.settle()
  expect([order, gate.isWaitedFor, drained.isSettled]).toEqual([['first', 'second'], false, true])
  for (const { error } of aborted) expect(error).toMatchObject({ code: 'Aborted', outcome: 'not-applied' })
})

it('With failsFast, a call does not wait for the upgrade, and names the node that prevents it', async () => {
  const { clock, gate } = beforeUpgrade()
  gate.failsFast = true
  const called = watched(gate.until(MACHINE_VERSION, 'such setting', 5_000))
  await clock.settle()
  const message = 'the cluster has no such setting yet: n3 runs the previous release'
  expect(called.error).toMatchObject({ code: 'Unsupported', message })
})
