/** The condition `strict` of deletions, in the machine and in dry runs. */
import { expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { dryRunOf } from '../support/dry-run.ts'
import { codeOf, World } from '../support/world.ts'

type Client = ReturnType<World['open']>

const queue = { type: 'deleteQueue', queue: 'q', strict: true } as const
const stream = { type: 'deleteStream', stream: 's', strict: true } as const
const group = { type: 'declareGroup', stream: 's', queue: 's.g' } as const

function scene(version = MACHINE_VERSION) {
  const world = new World()
  world.machine.raise(version)
  const client = world.open()
  client.queue('q', 'to.q')
  client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['to.s'] })
  const dryRun = (...commands: ControlCommand[]) => {
    const { apply } = dryRunOf(world, client)
    return commands.map((command) => apply(command)?.message)
  }
  return { world, client, dryRun }
}

const offsets = [{ stream: 's', partition: 0, offset: 0, metadata: '' }]
const uses: [string, ControlCommand, string, (client: Client) => unknown][] = [
  ['a ready message', queue, 'has messages', (client) => client.publish('to.q')],
  ['a message in flight', queue, 'has messages', (client) => [client.publish('to.q'), client.receive('q')]],
  ['a consumer', queue, 'has consumers', (client) => client.consume('q')],
  ['a waiting receive', queue, 'has consumers', (client) => client.receive('q', 1, 10_000)],
  [
    'an unread message',
    { ...queue, queue: 's.g' },
    'has messages',
    (client) => [client.publish('to.s'), client.control(group)],
  ],
  ['a stored message', stream, 'has messages', (client) => client.publish('to.s')],
  ['a group', stream, "has the group 's.g'", (client) => client.control(group)],
  [
    'a reader',
    stream,
    'has readers',
    (client) => client.control({ type: 'addStreamReader', stream: 's', reader: 1, name: 'r' }),
  ],
  [
    "Kafka's offsets",
    stream,
    'has consumer groups',
    (client) => client.control({ type: 'commitOffsets', group: 'g', member: '', generation: -1, offsets }),
  ],
]

it.each(uses)('A strict deletion is refused for %s', (_, command, text, use) => {
  const { world, client, dryRun } = scene()
  use(client)
  const hash = world.machine.stateHash()
  expect(dryRun(command)).toEqual([expect.stringContaining(text)])
  expect(world.machine.stateHash()).toBe(hash)
  expect(codeOf(client.control(command))).toBe('Precondition')
})

it('A strict deletion removes an unused queue, and an emptied stream after its group', () => {
  const { client, dryRun } = scene()
  client.publish('to.s')
  client.control({ type: 'trimStream', stream: 's', partition: 0 })
  client.control(group)
  const commands = [queue, { ...queue, queue: 's.g' }, stream]
  expect(dryRun(...commands, queue)).toEqual([undefined, undefined, undefined, undefined])
  expect(commands.map((command) => codeOf(client.control(command)))).toEqual(['ok', 'ok', 'ok'])
})

it('Machine version 8 ignores the condition', () => {
  const { client } = scene(8)
  client.publish('to.q', 'to.s')
  expect([queue, stream].map((command) => codeOf(client.control(command)))).toEqual(['ok', 'ok'])
})
