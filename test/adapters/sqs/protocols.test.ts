/** The query protocol, and bad requests of both protocols. */

import { request } from 'node:http'
import { expect, it } from 'vitest'
import { BODY_BYTES_MAX } from '../../../node/adapters/sqs/body.ts'
import type { Shape } from '../../../node/adapters/sqs/codec/shapes.ts'
import { services } from '../../../node/adapters/sqs/handlers.ts'
import { idOfUuid, messageUuid } from '../../../wire/model/message-uuid.ts'
import { fc } from '../../support/property.ts'
import { endpointOf, newQueue, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster()

async function post(body: string | Uint8Array, headers = {}, path = '/', method = 'POST') {
  const response = await fetch(endpointOf(mesh()) + path, {
    method,
    headers,
    ...(method === 'POST' && { body }),
  } as RequestInit)
  return { status: response.status, text: await response.text(), code: response.headers.get('x-amzn-query-error') }
}

const form = (fields: Record<string, string>, path?: string) =>
  post(`${new URLSearchParams({ Version: '2012-11-05', ...fields })}`, {}, path)

it('A form sends to the queue in its path, and XML brings the text back unchanged', async () => {
  const { name, receive } = await newQueue(sqsAt(endpointOf(mesh())), { VisibilityTimeout: '0' })
  const entry = (field: string) => `SendMessageBatchRequestEntry.1.${field}`
  const body = '<a> &amp; +\r\n'
  const fields = {
    [entry('Id')]: 'one',
    [entry('MessageBody')]: body,
    [entry('MessageAttribute.1.Name')]: 'logo',
    [entry('MessageAttribute.1.Value.DataType')]: 'Binary',
    [entry('MessageAttribute.1.Value.BinaryValue')]: 'AP8=',
  }
  const sent = await form({ Action: 'SendMessageBatch', ...fields }, `/123456789012/${name}`)
  expect(sent.text).toContain('<SendMessageBatchResult><SendMessageBatchResultEntry><Id>one</Id>')
  expect(await receive()).toMatchObject([{ Body: body }])
  const { text } = await form({ Action: 'ReceiveMessage', QueueUrl: name, 'MessageAttributeName.1': 'All' })
  expect(text).toContain('<Body>&lt;a&gt; &amp;amp; +&#xD;\n</Body>')
  expect(text).toContain(
    '<MessageAttribute><Name>logo</Name><Value><BinaryValue>AP8=</BinaryValue><DataType>Binary</DataType>',
  )
})

it('A question mark in the query belongs to its value', async () => {
  const { name, bodies } = await newQueue(sqsAt(endpointOf(mesh())))
  await post('', {}, `/1/${name}?Action=SendMessage&MessageBody=why?not`)
  expect(await bodies()).toEqual(['why?not'])
})

it('An error has the same code in both protocols', async () => {
  const code = 'AWS.SimpleQueueService.NonExistentQueue'
  expect((await form({ Action: 'GetQueueUrl', QueueName: 'missing' })).text).toContain(
    `<Type>Sender</Type><Code>${code}</Code>`,
  )
  const json = await post('{"QueueName":"missing"}', { 'x-amz-target': 'AmazonSQS.GetQueueUrl' })
  expect([json.status, json.code, JSON.parse(json.text).__type]).toEqual([
    400,
    `${code};Sender`,
    'com.amazonaws.sqs#QueueDoesNotExist',
  ])
})

it.each([
  ['MissingAction', ''],
  ['AddPermission', 'Action=AddPermission'],
  ['InvalidAction', 'Action=constructor'],
  ['MalformedQueryString', 'Action=ListQueues&QueueNamePrefix=%ff'],
  ['MalformedQueryString', `Action=ListQueues${'&a'.repeat(2_000)}`],
  ['InvalidParameterValue', 'Action=ListQueues&MaxResults=many'],
  ['SerializationException', Uint8Array.of(255)],
])('A bad form is refused with %s', async (name, body) => {
  expect(await post(body)).toMatchObject({ status: 400, text: expect.stringContaining(name) })
})

it('A web page cannot use an open cluster', async () => {
  const statuses = [
    await post('Action=ListQueues', { origin: 'https://pages.example' }),
    await post('', {}, '/?Action=ListQueues', 'GET'),
    await post('Action=ListQueues', { origin: 'http://localhost:3000' }),
  ].map(({ status }) => status)
  expect(statuses).toEqual([403, 403, 200])
})

it('A body above the limit is refused before it arrives, or while it does', async () => {
  const statusOf = (headers: object, bytes: number) =>
    new Promise((resolve, reject) => {
      const sending = request(endpointOf(mesh()), { method: 'POST', headers: { ...headers } }, ({ statusCode }) => {
        resolve(statusCode)
        sending.destroy()
      })
      sending.on('error', reject).write(Buffer.alloc(bytes))
    })
  expect([await statusOf({ 'content-length': BODY_BYTES_MAX + 1 }, 1), await statusOf({}, BODY_BYTES_MAX + 1)]).toEqual(
    [413, 413],
  )
})

it('No value of a parameter makes an operation fail inside', async () => {
  const { QueueUrl, arn } = await newQueue(sqsAt(endpointOf(mesh())))
  const word = fc.constantFrom(
    '',
    'x',
    'All',
    '__proto__',
    '\ud800',
    '{}',
    '%',
    arn,
    'RedrivePolicy',
    'Policy',
    'String',
    'R0W10',
  )
  const arbitraryOf = (shape: Shape): fc.Arbitrary<unknown> => {
    if (shape.kind === 'list') return fc.array(arbitraryOf(shape.item), { maxLength: 3 })
    if (shape.kind === 'map') return fc.dictionary(word, arbitraryOf(shape.item), { maxKeys: 2 })
    if (shape.kind === 'integer') return fc.constantFrom(-1, 0, 0, 0, 2 ** 40, 0.5)
    if (shape.kind !== 'structure')
      return fc.oneof({ arbitrary: word, weight: 9 }, { arbitrary: fc.jsonValue({ maxDepth: 1 }), weight: 1 })
    return fc.record(
      Object.fromEntries(Object.entries(shape.fields).map(([name, each]) => [name, arbitraryOf(each)])),
      {
        requiredKeys: [],
      },
    )
  }
  const calls = Object.entries(services.sqs.operations)
    .filter(([action]) => action !== 'DeleteQueue')
    .map(([action, { input }]) => fc.tuple(fc.constant(action), arbitraryOf({ kind: 'structure', fields: input })))
  const check = async ([action, input]: [string, unknown]) => {
    const { status } = await post(JSON.stringify({ ...(input as object), QueueUrl }), {
      'x-amz-target': `AmazonSQS.${action}`,
    })
    expect(status).toBeLessThan(500)
  }
  await fc.assert(fc.property(fc.oneof(...calls), check), { numRuns: 400 })
})

it('The UUID of a message gives its id back, in its own cluster only', async () => {
  const part = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })
  await fc.assert(
    fc.property(part, part, (session, sequence) => {
      const uuid = messageUuid('abc-0-', session, sequence)
      expect([idOfUuid(uuid, 'abc-0-'), idOfUuid(uuid, 'abd-0-')]).toEqual([{ session, sequence }, undefined])
    }),
  )
})
