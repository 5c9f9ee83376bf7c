/** What an HTTP caller gets from a worker in another language, whose JSON is not that of JavaScript. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { inbox, json, replyTo } from '../../adapters/amqp/rpc.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { HOUR_MS, LINES, read, startSecured } from './support.ts'

const IDS = '{"ids":[12345678901234567891,-9007199254740993,7,0.30000000000000004,"12345678901234567891"]}'
const answer = { ...json, type: 'error', headers: { 'x-error-code': 'Taken' } }

async function scene(queue: string) {
  const { mesh, root, http } = await startSecured({ amqp: { listen: '127.0.0.1:0' } })
  const connection = closeAfterTest(await amqp.connect(`amqp://any:master@127.0.0.1:${mesh.node('n1').amqpPort}`))
  const channel = await connection.createChannel()
  return { root, http, channel, next: (await inbox(channel, queue)).next }
}

it('keeps the digits of 64-bit integers in progress and results', async () => {
  const { root, http, channel, next } = await scene('jobs')
  const id = await http.send('/send/jobs')
  const job = await next()
  channel.sendToQueue(`amq.job.${job.fields.deliveryTag}`, Buffer.from(IDS), { ...json, type: 'progress' })
  await eventually(async () => (await root.queue('jobs').status(id)).progress)
  const watch = await http.get(`/job/jobs/${id}`, LINES)
  channel.sendToQueue(`amq.job.${job.fields.deliveryTag}`, Buffer.from(IDS), json)
  channel.ack(job)
  const lines = await watch.text()
  expect(lines).toContain(`"progress":${IDS}`)
  expect(lines).toContain(`"result":${IDS}`)
  expect(await (await http.get(`/job/jobs/${id}?waitMs=${HOUR_MS}`)).text()).toContain(`"result":${IDS}`)
  const ids = [12345678901234567891n, -9007199254740993n, 7, 0.1 + 0.2, '12345678901234567891']
  expect(await root.queue('jobs').result(id)).toEqual({ ids })
})

it("keeps them in an error's data, and drops a byte order mark from its message", async () => {
  const { http, channel, next } = await scene('amq.request.book')
  const responding = http.post('/request/book')
  replyTo(channel, await next(), Buffer.from(`\uFEFF${IDS}`), answer)
  const text = await (await responding).text()
  expect(text).toContain(`"data":${IDS}`)
  expect(JSON.parse(text).error.cause.message).toBe(IDS)
})

it("reports the worker's failure for JSON in another charset, and does not blame the caller", async () => {
  const { http, channel, next } = await scene('amq.request.book')
  const latin1 = { 'content-type': 'application/json; charset=ISO-8859-1' }
  const responding = read(http.post('/request/book', Buffer.from('"café"', 'latin1'), latin1))
  replyTo(channel, await next(), Buffer.from('no database'), { type: 'error' })
  expect(await responding).toMatchObject([500, { error: { code: 'Remote', cause: { message: 'no database' } } }])
})
