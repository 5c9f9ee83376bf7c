/** Tests commands that need a newer machine version than the one in force. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { CliProcess } from './run-cli.ts'

const TOKEN = 'the-token-of-the-operator'
/** With this clock no deadline ever passes, so a command that waits for the upgrade makes the test hang. */
const FROZEN_CLOCK = '--import=data:text/javascript,performance.now=()=>1'

let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ machineVersionMax: 4, tokens: [TOKEN] }, 1)
  const client = await mesh.node('n1').connect()
  await client.admin.setUser('ann', { rights: { queues: ['#'] } })
  await client.close()
})

afterAll(() => mesh.close())

it.each(['user deny ann --queues pay.#', 'user quota ann --max-queues 1'])(
  '%s fails without waiting for an upgrade, and names the node that prevents it',
  async (line) => {
    const environment = { MESHMQ_SERVERS: mesh.url('n1'), MESHMQ_TOKEN: TOKEN, NODE_OPTIONS: FROZEN_CLOCK }
    const command = new CliProcess(line.split(' '), environment)
    onTestFinished(() => void command.child.kill('SIGKILL'))
    expect(await command.ended()).toEqual({
      code: 1,
      stdout: '',
      stderr: expect.stringMatching(/^meshmq: Unsupported: the cluster has no quotas .*: n1 .*\n$/),
    })
  },
)
