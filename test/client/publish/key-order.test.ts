import { afterEach, beforeEach, expect, it } from 'vitest'
import { type Client, type StandardSchema, topic } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
/** Ends the validation of a body. */
let validators: Map<unknown, (isValid: boolean) => void>

const schema: StandardSchema = {
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) =>
      new Promise((resolve) => {
        validators.set(value, (isValid) => resolve(isValid ? { value } : { issues: [{ message: 'invalid' }] }))
      }),
  },
}
const checked = topic('jobs', schema)
const key = 'account'

beforeEach(async () => {
  validators = new Map()
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  await client.queue('jobs').declare()
  await client.queue('jobs').bind('jobs')
  // Now the client knows the cluster's version, so that only schemas make messages wait.
  await client.queue('jobs').purge()
})

afterEach(() => mesh.close())

async function stored() {
  await mesh.settled()
  return (await client.queue('jobs').peek({ max: 100 })).map(({ body }) => body)
}

const withSchema = {
  publish: (body: number) => client.publish(checked, body, { key }),
  send: (body: number) => client.queue('jobs', schema).send(body, { key }),
  batch: (body: number) => client.publishBatch([{ topic: checked, body, key }]),
  transaction: (body: number) => client.transaction((tx) => tx.publish(checked, body, { key })),
}
const withoutSchema = {
  publish: (body: number) => client.publish('jobs', body, { key }),
  send: (body: number) => client.queue('jobs').send(body, { key }),
  batch: (body: number) => client.publishBatch([{ topic: 'jobs', body, key }]),
  transaction: (body: number) => client.transaction((tx) => tx.send('jobs', body, { key })),
}

it.each(Object.entries(withSchema))('no call overtakes a %s of its key that is being validated', async (_, first) => {
  const all = [first, ...Object.values(withoutSchema), ...Object.values(withSchema)]
  const calls = all.map((call, body) => call(body))
  for (const decide of [...validators.values()].reverse()) {
    expect(await stored()).toEqual([])
    decide(true)
  }
  await Promise.all(calls)
  expect(await stored()).toEqual(all.map((_, body) => body))
})

it('does not hold back other keys, or messages without a key', async () => {
  const slow = withSchema.send(1)
  await client.publish('jobs', 2, { key: 'other' })
  await client.publish('jobs', 3)
  validators.get(1)!(true)
  await slow
  expect(await stored()).toEqual([2, 3, 1])
})

it('keeps the order around calls that are invalid, aborted or late', async () => {
  const controller = new AbortController()
  const calls = Promise.allSettled([
    withSchema.publish(1),
    withSchema.publish(2),
    client.publish('jobs', 3, { key, signal: controller.signal }),
    client.publish('jobs', 4, { key, timeoutMs: 100 }),
    withoutSchema.send(5),
  ])
  validators.get(2)!(false)
  controller.abort()
  await mesh.advance(100)
  expect(await stored()).toEqual([])
  validators.get(1)!(true)
  const codes = (await calls).map((call) => (call.status === 'rejected' ? call.reason.code : 'stored'))
  expect(codes).toEqual(['stored', 'Validation', 'Aborted', 'Timeout', 'stored'])
  expect(await stored()).toEqual([1, 5])
})

it('lets a transaction that waits for one key hold back its other keys', async () => {
  const calls = [
    withSchema.publish(1),
    client.transaction((tx) => {
      tx.send('jobs', 2, { key })
      tx.send('jobs', 3, { key: 'other' })
    }),
    client.publish('jobs', 4, { key: 'other' }),
  ]
  expect(await stored()).toEqual([])
  validators.get(1)!(true)
  await Promise.all(calls)
  expect(await stored()).toEqual([1, 2, 3, 4])
})
