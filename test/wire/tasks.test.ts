/** Tests the decoders of tasks. The messages are shortened from those of Celery 5.7, Sidekiq 6.4 and Laravel 8. */
import { expect, it } from 'vitest'
import { rqJobKeyOf, rqTaskOf, taskOf, taskText } from '../../wire/frameworks/task.ts'
import { fc, runs } from '../support/property.ts'

const base64 = (text: string) => Buffer.from(text).toString('base64')
const textOf = (body: unknown, headers = {}) => {
  const task = taskOf({ body, headers })
  return task && `${task.framework} ${taskText(task)}`
}

const ids = { lang: 'py', task: 'mail.send', id: 'f3d7fdf0' }
const headers = { ...ids, argsrepr: "('zoë',)", kwargsrepr: "{'copies': 2}" }
const call = '[["zoë"], {"copies": 2}, {"chain": null}]'
const envelope = (body: string, given: object) =>
  JSON.stringify({ body: base64(body), headers: given, properties: { body_encoding: 'base64' } })
const laravel = (command: string) =>
  JSON.stringify({ displayName: 'App\\Mail', job: 'Illuminate\\Queue\\CallQueuedHandler@call', data: { command } })

it.each([
  ['AMQP', JSON.parse(call), headers],
  ['AMQP with pickle', Uint8Array.of(0x80, 4, 0x95), headers],
  ['Redis', envelope(call, headers), {}],
  ['Redis, while it waits for its ETA,', `[${envelope(call, headers)}, "", "celery"]`, {}],
  ['Kafka', Buffer.from(envelope(call, headers)), {}],
  ['SQS', base64(envelope(call, headers)), {}],
])('A task of Celery over %s shows its name and arguments', (_, body, given) => {
  expect(textOf(body, given)).toBe("Celery mail.send('zoë', {'copies': 2})")
})

it("Celery's body is read only if the producer has not described the arguments", () => {
  expect(textOf(envelope(call, { ...ids, argsrepr: '<hidden>', kwargsrepr: '{}' }))).toBe('Celery mail.send(<hidden>)')
  expect(textOf(envelope(call, ids))).toBe('Celery mail.send("zoë", {"copies":2})')
  expect(textOf(envelope(JSON.stringify({ ...ids, args: [1], kwargs: {} }), {}))).toBe('Celery mail.send(1)')
  expect(textOf(Uint8Array.of(0x80, 4, 0x95), ids)).toBe('Celery mail.send(…)')
})

it("Sidekiq's arguments keep long integers, and a job of Active Job shows its own class", () => {
  const args = '[9007199254740993,"9007199254740993",0.12345678901234568]'
  expect(textOf(`{"class":"Mail","jid":"5f","args":${args}}`)).toBe(
    'Sidekiq Mail(9007199254740993, "9007199254740993", 0.12345678901234568)',
  )
  const wrapped = { class: 'JobWrapper', wrapped: 'MailJob', jid: '5f', args: [{ arguments: ['ann'] }] }
  expect(textOf(JSON.stringify(wrapped))).toBe('Sidekiq MailJob("ann")')
})

it("A job of Laravel shows its properties, without the queue's own", () => {
  const properties = [
    's:2:"to";s:9:"zoë "z";";s:9:"\0*\0copies";i:2;s:5:"queue";N;',
    's:7:"options";a:3:{s:2:"cc";a:1:{i:0;s:1:"a";}s:4:"rate";d:0.5;s:4:"html";b:1;}',
    's:4:"user";O:8:"App\\User":1:{s:2:"id";i:7;}s:4:"tone";E:9:"Tone:Warm";',
  ]
  expect(textOf(laravel(`O:8:"App\\Mail":6:{${properties.join('')}}`))).toBe(
    'Laravel App\\Mail(to: "zoë \\"z\\";", copies: 2, options: [cc: ["a"], rate: 0.5, html: true], user: User {id: 7}, tone: Tone::Warm)',
  )
})

it.each([
  ['encrypted', base64('{"iv":"x"}')],
  ['cut short', 'O:1:"A":999999999999:{s:1:"a";s:50:"b'],
  ['nested too deeply', `O:1:"A":1:{s:1:"a";${'a:1:{i:0;'.repeat(100_000)}`],
])('A job of Laravel that is %s shows only its name', (_, command) => {
  expect(textOf(laravel(command))).toBe('Laravel App\\Mail(…)')
})

it("A message of RQ leads to its job's description", () => {
  expect(rqJobKeyOf('db2.rq:queue:low', { body: 'ab-1' })).toBe('db2.rq:job:ab-1')
  expect(rqJobKeyOf('queue:low', { body: 'ab-1' })).toBeUndefined()
  const described = (description: string) => rqTaskOf(new Map([['description', description]]))
  expect(described("mail.send('a', n=f(2))")).toEqual({ framework: 'RQ', name: 'mail.send', arguments: "'a', n=f(2)" })
  expect(described('Nightly mail')).toEqual({ framework: 'RQ', name: 'Nightly mail' })
})

it('Long names and arguments are cut', () => {
  const long = 'x'.repeat(100_000)
  expect(textOf(JSON.stringify({ class: long, jid: '5f', args: [long] }))!.length).toBeLessThan(2_300)
})

it('Other messages are no tasks, even if their bodies cannot be decoded', async () => {
  const unreadable = {
    get body(): never {
      throw new SyntaxError('bad JSON')
    },
  }
  expect(taskOf(unreadable)).toBeUndefined()
  for (const body of ['{', 'eye', { task: 'a' }, { class: 'A', args: [] }]) expect(textOf(body)).toBeUndefined()
  const isNoTask = (body: unknown) => taskOf({ body }) === undefined
  await fc.assert(fc.property(fc.oneof(fc.anything(), fc.json(), fc.uint8Array()), isNoTask), { numRuns: runs(1_000) })
})

it("A long chain of Laravel's jobs does not show as arguments", () => {
  const chain = Array.from({ length: 12 }, (_, i) => `i:${i};s:300:"${'x'.repeat(300)}";`).join('')
  const command = `O:3:"Job":3:{s:7:"chained";a:12:{${chain}}s:10:"chainQueue";N;s:4:"user";i:7;}`
  expect(textOf(laravel(command))).toBe('Laravel App\\Mail(user: 7)')
})

it('A large job with a long integer is read in linear time, whole or cut short inside a string', () => {
  const job = `{"class":"Import","jid":"5f","args":[1234567890123456789,"${'\\"'.repeat(1_000_000)}"]}`
  expect(textOf(job)).toMatch(/^Sidekiq Import\(1234567890123456789, "\\"/)
  for (const end of [-3, -4]) expect(textOf(job.slice(0, end))).toBeUndefined()
})
