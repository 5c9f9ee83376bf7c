/** The checks of commands that the table of calls does not reach, as when an adapter refuses the call first. */
import { expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { UserRights } from '../../../wire/model/permissions/types.ts'
import { pipelineFrame, pipelineResultOf } from '../redis/client.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS } from '../support/scene.ts'
import { codeOf } from '../support/world.ts'

function scene(rights: UserRights) {
  const world = new MirroredWorld()
  world.raise(7)
  const root = world.open()
  root.control({ type: 'addVirtualHost', virtualHost: 'v' })
  root.control({ type: 'declareStream', stream: 's', retention: {} })
  for (const queue of ['q', 'other']) root.queue(queue, queue)
  const grant = (rights: UserRights) => root.control({ type: 'setUser', user: 'ann', rights })
  grant(rights)
  return { world, ann: world.open({ user: 'ann' }), grant }
}

const ALL = ['#']
const OWN = { queues: ['q', 's', 's.g'], read: ['new'], configure: ['q', 'new'] }
const forwarding = (deadLetter: object, more = {}) => ({
  type: 'configureQueue',
  queue: 'new',
  settings: { deadLetter, ...more },
})

/** Each row has a command, permissions that do not suffice, and those that complete them. */
const rows: readonly (readonly [command: object, insufficient: UserRights, missing: UserRights])[] = [
  [{ type: 'addVirtualHost', virtualHost: 'w' }, { manage: true }, { admin: true }],
  [{ type: 'removeVirtualHost', virtualHost: 'v' }, { manage: true }, { admin: true }],
  [{ type: 'setBucket', url: 's3://bucket' }, { manage: true }, { admin: true }],
  [{ type: 'setResidentPrefixes', prefixes: [] }, { manage: true }, { admin: true }],
  [{ type: 'setLimit', limit: 'partitions', value: 100 }, { manage: true }, { admin: true }],
  [{ type: 'deleteQueue', queue: 'q', sources: ['other'] }, OWN, { configure: ALL }],
  [{ type: 'declareStream', stream: 'new', retention: {}, bind: ['t'] }, { ...OWN, subscribe: ALL }, { write: ALL }],
  [{ type: 'declareGroup', stream: 's', queue: 's.g', settings: { deadLetter: 'other' } }, OWN, { write: ALL }],
  [{ type: 'redrive', queue: DEAD_LETTERS }, { write: ALL }, { read: ['q'] }],
  [forwarding({ exchange: '' }, { amqp: {} }), OWN, { write: ALL }],
  [forwarding({ exchange: 'amq.topic' }, { amqp: {} }), OWN, { publish: ALL }],
  [forwarding({ exchange: '' }), OWN, { write: ALL }],
  [forwarding({ exchange: 'v.amq.default' }), OWN, { write: ['v.*.#'] }],
  [forwarding({ exchange: 'v.amq.default', key: 'k' }), OWN, { write: ['v.k'] }],
  [forwarding({ exchange: 'amq.topic', key: 'k' }), OWN, { publish: ['k'] }],
  [
    { type: 'setPolicy', policy: 'p', pattern: '', definition: { 'alternate-exchange': 'x' } },
    { manage: true, read: ALL, publish: ALL },
    { write: ALL },
  ],
  [
    {
      type: 'commitOffsets',
      group: 'g',
      member: '',
      generation: -1,
      offsets: [{ stream: 's', partition: 0, offset: 0, metadata: '' }],
    },
    OWN,
    { read: ['g'] },
  ],
]

for (const [command, insufficient, missing] of rows) {
  it(`${JSON.stringify(command)} needs ${JSON.stringify(missing)}`, () => {
    const { ann, grant } = scene(insufficient)
    expect(codeOf(ann.control(command as ControlCommand))).toBe('Forbidden')
    grant(missing)
    expect(codeOf(ann.control(command as ControlCommand))).toBe('ok')
  })
}

it('accepting the loss of an object needs admin', () => {
  const { ann, grant } = scene({ manage: true })
  expect(codeOf(ann.control({ type: 'acceptObjectLoss', key: 'k' }))).toBe('Forbidden')
  grant({ admin: true })
  expect(codeOf(ann.control({ type: 'acceptObjectLoss', key: 'k' }))).toBe('NotFound')
})

it('committing an offset needs read for its stream', () => {
  const { ann } = scene({ read: ['g'] })
  const outcome = ann.control({
    type: 'commitOffsets',
    group: 'g',
    member: '',
    generation: -1,
    offsets: [{ stream: 's', partition: 0, offset: 0, metadata: '' }],
  })
  expect(JSON.stringify(outcome)).toContain("lacks the right 'read' for 's'")
})

it('a reader may not delete a Redis key, even if it does not exist', () => {
  const { world, ann } = scene({ read: ALL })
  const frame = pipelineFrame(ann, [{ operations: [{ type: 'delete', name: 'missing' }] }])
  expect(pipelineResultOf(world.apply(frame))!.stop).toMatchObject({ code: 'Forbidden' })
})

it('a responder that has lost its permission is neither shown in a route nor waited for', () => {
  const { world, ann, grant } = scene({ respond: ALL })
  ann.control({ type: 'listen', pattern: 't' })
  expect(world.machine.routing.destinations('t')!.responders).toHaveLength(1)
  ann.detach()
  expect(world.machine.sessions.detachedListeners('t')).toHaveLength(1)
  grant({ respond: [] })
  expect(world.machine.sessions.detachedListeners('t')).toEqual([])
  expect(world.machine.routing.destinations('t')!.responders).toEqual([])
})
