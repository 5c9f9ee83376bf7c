/** A call that deletes something must not run with an option that it does not know, such as `ifEmpty` or `dryRun`. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

let mesh: TestMesh
let client: Client

beforeAll(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
})

afterAll(() => mesh.close())

const handles = {
  client: () => client,
  admin: () => client.admin,
  queue: () => client.queue('q'),
  group: () => client.stream('s').group('g'),
  stream: () => client.stream('s'),
  store: () => client.store('k'),
}
type Kind = keyof typeof handles

const ofQueue = { delete: [], purge: [], purgeDeadLetters: [], remove: ['1-1'], move: [], redrive: [], unbind: ['a'] }

/** The destructive calls, with their arguments before the options. */
const destructive: Record<Kind, Record<string, unknown[]>> = {
  client: { unschedule: ['nightly'] },
  admin: {
    acceptObjectLoss: ['key'],
    checkBucket: [],
    closeConnection: [99],
    importDefinitions: [{}],
    removeLink: ['link'],
    removePolicy: [{ policy: 'short' }],
    removeUser: ['anna'],
    removeVirtualHost: ['shop'],
    seekGroup: [{ stream: 's', name: 'g' }, 'first'],
    setBucket: ['s3://bucket/folder'],
    setPolicy: [{ policy: 'short' }],
    setQueues: ['q', { maxLength: 1 }],
    skipLink: ['link'],
    unprotect: ['q'],
    unsetQueues: ['q', undefined],
  },
  queue: ofQueue,
  group: { ...ofQueue, seek: ['first'] },
  stream: { delete: [], setRetention: [{ count: 1 }], unbind: ['a'] },
  store: { delete: ['key'], drop: [], set: ['key', 1] },
}

const othersOfQueue = `bind consume consumers deadLetterCounts declare flowOf get inFlight job jobs list pause peek promote
  receive result resume resumeFlow returning send sendBatch stats status watch`

/** All other calls. */
const others: Record<Kind, string> = {
  client: `broadcast close deadLetterCounts drain find flow getSchedule listen publish publishBatch queue request respond
    requestAll requestStream responders
    pauseSchedule resumeSchedule runSchedule schedule schedules status store stream subscribe timeline transaction usage whoami`,
  admin: `addVirtualHost backup bucketStatus bullmqQueues cluster connections consumerGroups diffDefinitions exchanges exportDefinitions
    generateAccessKey group groups history limits links nodes policies problems protect protectedPatterns queueOverrides
    queuePage queues recordBackup route redisKey redisKeys redisUsage services setLimit setResidentPrefixes setUser streams useOf users virtualHosts`,
  queue: othersOfQueue,
  group: `${othersOfQueue} lag`,
  stream: 'append bind declare group read stats',
  store: 'declare get increment keys stats watch',
}

function methodsOf(object: object): string[] {
  const prototype = Object.getPrototypeOf(object)
  if (prototype === Object.prototype) return []
  const own = Object.getOwnPropertyNames(prototype).filter((name) => typeof Reflect.get(object, name) === 'function')
  return [...own, ...methodsOf(prototype)].filter((name) => name !== 'constructor')
}

it.each(Object.keys(handles) as Kind[])('each method of %s is listed here as destructive or not', (kind) => {
  const listed = [...Object.keys(destructive[kind]), ...others[kind].split(/\s+/)]
  expect(methodsOf(handles[kind]()).filter((name) => !listed.includes(name))).toEqual([])
})

const calls = Object.entries(destructive).flatMap(([kind, methods]) =>
  Object.entries(methods).map(([name, given]) => [kind as Kind, name, given] as const),
)

it.each(calls)('%s.%s rejects an unknown option', async (kind, name, given) => {
  const handle = handles[kind]()
  await expect(Reflect.get(handle, name).call(handle, ...given, { ifEmpty: true })).rejects.toMatchObject({
    code: 'Validation',
    message: expect.stringContaining("has no option 'ifEmpty'"),
  })
})

it('a refused call deletes nothing', async () => {
  const queue = client.queue('invoices')
  await queue.declare()
  await queue.send(1)
  await expect(queue.delete({ ifEmpty: true } as never)).rejects.toThrow('no option')
  await expect(queue.purge({ state: 'delayed' } as never)).rejects.toThrow('no option')
  await expect(queue.delete(true as never)).rejects.toThrow('an object with its options')
  await expect(queue.purge('delayed' as never)).rejects.toThrow('not a string')
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 1 })
})

it('purge takes the false of `condition && options` as no options', async () => {
  const queue = client.queue('drafts')
  await queue.declare()
  await queue.send(1)
  expect(await queue.purge(false as never)).toMatchObject({ ready: 1 })
})

it('an import refuses a dryRun that is not a boolean', async () => {
  const importing = client.admin.importDefinitions(await client.admin.exportDefinitions(), { dryRun: 'true' as never })
  await expect(importing).rejects.toThrow('dryRun must be true or false')
})
