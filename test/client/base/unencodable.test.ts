/** A call whose arguments cannot be encoded rejects, and the calls around it are sent. */
import { expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { connected, watched } from '../support/scene.ts'

const tooManyKeys = Object.fromEntries(Array.from({ length: 70_000 }, (_, n) => [`corp:sub=${n}`, true]))
const current = () =>
  connected({}, (node) => Object.assign(node, { welcomeFields: { machineVersion: MACHINE_VERSION } }))

it('a command rejects, and takes no sequence number', async () => {
  const { node, clock, client } = await current()
  const failing = watched(RawClient.of(client).command({ type: 'setUser', name: 'staff', trust: tooManyKeys } as never))
  await clock.settle()
  void client.publish('a', 1)
  await clock.settle()
  expect(failing.error).toMatchObject({ code: 'Validation', outcome: 'not-applied' })
  expect([node.controls, node.publishes]).toMatchObject([[], [{ sequence: 1 }]])
})

it('a query rejects', async () => {
  const { clock, client } = await current()
  const failing = watched(RawClient.of(client).query('queue', { name: tooManyKeys } as never))
  await clock.settle()
  expect(failing.error).toMatchObject({ code: 'Validation', message: expect.stringContaining('cannot be encoded') })
})
