/** Keys that are also queues and streams of other clients: shared names, TTLs, blocked pops and redrives. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { type Client, resultOf } from '../support/world.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const name = 'k'
const put: Operation = { type: 'put', name, count: 1, ttlMs: 5000 }
const del: Operation = { type: 'delete', name }
const push: Operation<'push'> = { type: 'push', name, end: 'left', count: 1 }
const pop: Operation<'pop'> = { type: 'pop', name, end: 'right', max: 1 }
const append: Operation = { type: 'append', name, count: 1, creates: true }
const expire = (ttlMs: number): Operation => ({ type: 'expire', name, ttlMs, when: [] })

function redisScene(version = MACHINE_VERSION) {
  const world = new MirroredWorld()
  const base = scene(world, version)
  const runAs = (client: Client, ...operations: Operation[]) => {
    const frame = pipelineFrame(client, [{ operations }])
    client.sequence += frame.topics.length
    const { results, stop } = pipelineResultOf(world.apply(frame))!
    return results[0] ?? stop
  }
  return {
    ...base,
    world,
    runAs,
    run: (...operations: Operation[]) => runAs(base.client, ...operations),
    exists: () => (world.machine.queues.stats(name) ?? world.machine.streams.info(name)) !== undefined,
    openUser() {
      base.client.control({ type: 'setUser', user: 'ann', rights: { queues: ['#'], publish: ['#'] } })
      return world.open({ user: 'ann' })
    },
  }
}

describe('A value and a queue or stream of one name', () => {
  it('the queue is spared also after the value has expired, until it is used as a list', () => {
    const { world, run, configure, send, ready } = redisScene()
    run(put)
    configure(name)
    send(name, {}, {})
    world.advance(5000)
    expect([run(del, expire(0)), ready(name)]).toEqual([[{ count: 0 }, { count: 0 }], [2]])
    run(pop, del)
    expect(ready(name)).toEqual([0])
  })

  it('deleting the value needs no permission for the stream, and gives none', () => {
    const { client, runAs, openUser, exists } = redisScene()
    const ann = openUser()
    runAs(ann, put)
    client.control({ type: 'declareStream', stream: name, retention: {} })
    for (const last of [del, expire(1)]) expect(runAs(ann, del, append, last)).toMatchObject({ code: 'Forbidden' })
    expect([runAs(ann, del, del), exists()]).toEqual([[{ count: 1 }, { count: 0 }], true])
  })

  it.for([
    ['value', []],
    ['list', [push]],
  ] as const)('after the upgrade the key is the %s that its clients have last used', ([kind, operations]) => {
    const { world, run, configure } = redisScene(5)
    run(put)
    configure(name)
    run(...operations)
    world.raise(MACHINE_VERSION)
    expect(run({ type: 'describe', name })).toMatchObject([{ kind }])
  })
})

describe('The TTL of a list or a stream', () => {
  it.for([push, append])('deletes the key of $type without a read', (write) => {
    const { world, run, exists } = redisScene()
    run(write, expire(100), write)
    world.advance(99)
    expect(exists()).toBe(true)
    world.advance(1)
    expect(exists()).toBe(false)
  })

  it('ends when another client has emptied the list', () => {
    const { world, client, run, send, ready } = redisScene()
    run(push, expire(100))
    client.receive(name)
    send(name, {})
    world.advance(100)
    expect(ready(name)).toEqual([1])
  })

  it('ends when another protocol adds a message to the list', () => {
    const { world, run, send, ready } = redisScene()
    run(push, expire(100))
    send(name, {})
    world.advance(100)
    expect(ready(name)).toEqual([2])
  })

  it('does not delete a stream that its user could not delete any more', () => {
    const { world, client, runAs, openUser, exists } = redisScene()
    expect(runAs(openUser(), append, expire(100))).toMatchObject([{}, { count: 1 }])
    client.control({ type: 'bindStream', stream: name, pattern: 'orders.#' })
    world.advance(100)
    expect(exists()).toBe(true)
  })

  it.for(['declareStream', 'setRetention', 'batch'] as const)('ends with the %s of another protocol', (type) => {
    const { world, client, run, exists } = redisScene()
    run(append, expire(100))
    const batch = { partition: 0, timestampMs: undefined, producer: undefined }
    if (type === 'batch') world.apply({ ...client.publishFrame(name), batch })
    else client.control({ type, stream: name, retention: {} })
    world.advance(100)
    expect(exists()).toBe(true)
  })

  it.for(['queue', 'stream'])('is refused for a %s that only other protocols have used', (kind) => {
    const { client, run, configure, send } = redisScene()
    if (kind === 'queue') configure(name)
    else client.control({ type: 'declareStream', stream: name, retention: {} })
    send(name, {})
    expect(run(expire(100), expire(0))).toMatchObject([{ code: 'Precondition' }, { code: 'Precondition' }])
  })

  it.each([
    [9, { count: 1 }],
    [10, { code: 'Precondition' }],
  ])("for another protocol's stream that has had a Redis group is, in version %i, %j", (version, result) => {
    const { client, run } = redisScene(version)
    client.control({ type: 'declareStream', stream: name, retention: {} })
    run({ type: 'createGroup', name, group: 'g', creates: false }, { type: 'deleteGroup', name, group: 'g' })
    expect(run(expire(100))).toMatchObject([result])
  })

  it('is refused for a stream that gets dead letters', () => {
    const { run, configure } = redisScene()
    run(append)
    configure('q', { deadLetter: name })
    expect(run(expire(100))).toMatchObject([{ code: 'Precondition' }])
  })
})

it.for([del, expire(100)])('The operation $type leaves the delayed messages of a queue', (operation) => {
  const { world, run, send, ready } = redisScene()
  run(push)
  send(name, { delayMs: 1000 }, { key: 'a' })
  run(operation)
  world.advance(100)
  expect(ready(name)).toEqual([0])
  world.advance(900)
  expect(ready(name)).toEqual([1])
})

it('A pop at the back fails rather than take the first message', () => {
  const { run, send } = redisScene()
  run(push)
  send(name, { ttlMs: 60_000 })
  expect(run({ ...pop, end: 'left' })).toEqual([{ failure: 'wrongEnd' }])
})

it('A list keeps its direction while a worker has its last job, but not for ever', () => {
  const { world, client, run, exists } = redisScene()
  const move: Operation = { ...pop, to: { name: 'working', end: 'left' } }
  run(push, move)
  world.advance(60_000)
  run({ ...push, end: 'right' })
  run(push)
  const newest = world.entries.length
  const { consumer } = client.receive(name)
  client.settle(consumer, 1, 1, 'accepted')
  expect(run(move)).toMatchObject([{ logRanges: [{ index: newest }] }])
  world.advance(900_000)
  expect(exists()).toBe(false)
})

describe('A push to the front', () => {
  const pushToFront: Operation = { ...push, end: 'right' }
  /** Pushes at each of these ends, 100 ms apart. Returns a function that lists a queue by the numbers of the pushes. */
  function pushed({ world, run }: ReturnType<typeof redisScene>, ...operations: Operation[]) {
    const indexes = operations.map((operation) => {
      world.advance(100)
      run(operation)
      return world.entries.length
    })
    return (queue: string) => {
      const [{ messages }] = run({ type: 'peek', name: queue, start: 0, stop: -1 }) as [
        { messages: { index: number }[] },
      ]
      return messages.map(({ index }) => indexes.indexOf(index))
    }
  }

  it('leaves each message its own time to live', () => {
    const made = redisScene()
    made.configure(name, { ttlMs: 1000 })
    const list = pushed(made, push, pushToFront, push, pushToFront, pushToFront)
    made.world.advance(550)
    const left = [1, 2, 3, 4, 5].map(() => {
      made.world.advance(100)
      return list(name)
    })
    expect(left).toEqual([[2, 1, 3, 4], [2, 3, 4], [3, 4], [4], []])
  })

  it('of a full list makes a dead letter of the message that has waited longest', () => {
    const made = redisScene()
    made.configure(name, { maxLength: 2, overflow: 'drop-oldest' })
    const list = pushed(made, push, push, pushToFront, pushToFront, push, pushToFront)
    expect([list(name), list(DEAD_LETTERS)]).toEqual([
      [4, 5],
      [0, 1, 2, 3],
    ])
  })

  it('to a full list is answered with the length after the drop', () => {
    const { configure, run } = redisScene()
    configure(name, { maxLength: 2, overflow: 'drop-oldest' })
    expect(run(push, { ...push, count: 4 }, pushToFront)).toMatchObject([{ length: 1 }, { length: 2 }, { length: 2 }])
  })

  it('does not delay the expiry of messages with keys or priorities', () => {
    const { world, run, configure, send, ready } = redisScene()
    configure(name, { ttlMs: 1000 })
    run(push)
    send(name, { key: 'a' }, { priority: 9 })
    world.advance(500)
    run(pushToFront)
    world.advance(600)
    expect(ready(name, DEAD_LETTERS)).toEqual([1, 3])
  })
})

describe('A blocked pop', () => {
  it.for(['timeout', 'session', 'next command'])('keeps its list, also through a deletion, until its %s', (end) => {
    const { world, run, runAs, exists } = redisScene()
    const worker = world.open({ node: 'n2', leaseMs: 2000 })
    runAs(worker, { ...pop, name: 'other', others: [name], waitMs: end === 'timeout' ? 7000 : 60_000 })
    run(push, del)
    world.advance(5000)
    expect(exists()).toBe(true)
    if (end === 'session') worker.detach()
    if (end === 'next command') runAs(worker, pop)
    world.advance(2000)
    world.advance(1000)
    expect(exists()).toBe(false)
  })

  it.for([0, 5])('has time to take one message with a TTL of %i ms', (ttlMs) => {
    const { world, run, configure, send, ready } = redisScene()
    configure(name)
    run({ ...pop, waitMs: 60_000 })
    send(name, { ttlMs }, { ttlMs })
    world.advance(500)
    expect(run({ ...pop, max: 2 })).toMatchObject([{ logRanges: [{ position: 0, count: 1 }] }])
    world.advance(1)
    expect(ready(name, DEAD_LETTERS)).toEqual([0, 1])
  })
})

it('A list that has got a publish stays while its worker is busy', () => {
  const { world, run, send, exists } = redisScene()
  run(push)
  send(name, {})
  run(pop, pop)
  world.advance(5000)
  expect(exists()).toBe(true)
})

it.for(['redrive', 'redriveMessages'] as const)('The command %s creates the list of a dead letter again', (type) => {
  const { world, client, run, exists, ready } = redisScene()
  run(push)
  client.settle(client.receive(name).consumer, 1, 1, 'rejected')
  world.advance(1000)
  expect(exists()).toBe(false)
  const [{ messages }] = run({ type: 'peek', name: DEAD_LETTERS, start: 0, stop: -1 }) as [{ messages: [] }]
  resultOf(client.control({ type, queue: DEAD_LETTERS, messages }))
  const { session } = world.open()
  expect([ready(name, DEAD_LETTERS), world.machine.sessions.get(session) !== undefined]).toEqual([[1, 0], true])
  run(pop)
  world.advance(1000)
  expect(exists()).toBe(false)
})

it('A long list can be emptied from its back, also of the messages that were pushed to its front', () => {
  const { run } = redisScene()
  run(...Array.from({ length: 200 }, (_, i) => ({ ...push, name: i % 2 === 0 ? name : 'other' })))
  const [, { messages }] = run({ ...push, end: 'right', count: 1100 }, { type: 'peek', name, start: 0, stop: -1 }) as [
    unknown,
    { messages: { index: number; position: number }[] },
  ]
  const popped = [1, 2, 3].flatMap(() => (run({ ...pop, end: 'left', max: 400 }) as [{ logRanges: [] }])[0].logRanges)
  expect(popped).toHaveLength(1200)
  expect(popped).toEqual(messages.map(({ index, position }) => ({ index, position, count: 1 })))
})
