/** Tests that the list of connections has the Redis clients that need no login, even if they use no data. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { encodeRequest, REDIS_PORT, redisAt, socketAt } from './cluster.ts'

async function start(handshakeTimeoutMs: number) {
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, handshakeTimeoutMs }, 1))
  const { admin } = await mesh.client('n1')
  const listed = async () => (await admin.connections()).connections.filter(({ protocol }) => protocol === 'redis')
  return { mesh, admin, listed }
}

it('A client is listed once it has a name, and keeps its session', async () => {
  const { mesh, listed } = await start(3_600_000)
  const [idle, busy] = [redisAt(mesh), redisAt(mesh)]
  await idle.client('SETNAME', 'idle')
  await busy.pipeline().client('SETNAME', 'busy').set('a', 1).exec()
  const { socket } = await socketAt(mesh)
  socket.write(encodeRequest('HELLO', '3', 'SETNAME', 'hello'))
  await eventually(async () => (await listed()).length === 3)
  const sessions = async () => Object.fromEntries((await listed()).map(({ client, session }) => [client, session]))
  const before = await sessions()
  expect(Object.keys(before).sort()).toEqual(['redis busy', 'redis hello', 'redis idle'])
  expect(await idle.get('a')).toBe('1')
  expect(await sessions()).toEqual(before)
})

it('A silent client is listed after the time for a login, with its whole age, and can be disconnected', async () => {
  const { mesh, admin, listed } = await start(1_000)
  const { closed } = await socketAt(mesh)
  await eventually(async () => (await listed()).length === 1)
  const { ageMs, session } = (await listed())[0]!
  expect(ageMs).toBeGreaterThan(900)
  await admin.closeConnection(session)
  await closed
})

it('A long name is listed and searched whole, and a very long one is cut with a note', async () => {
  const { mesh, admin } = await start(3_600_000)
  const [long, longer] = [`bull:${'cXVldWU'.repeat(20)}:w:worker-17`, `${'x'.repeat(500)}-18`]
  for (const name of [long, longer]) await redisAt(mesh).pipeline().client('SETNAME', name).set('a', 1).exec()
  const found = async (search: string) => (await admin.connections({ search })).connections.map(({ client }) => client)
  expect(await found(long)).toEqual([`redis ${long}`])
  expect(await found('x-18')).toEqual([expect.stringMatching(/^redis x{100,199}…/)])
})
