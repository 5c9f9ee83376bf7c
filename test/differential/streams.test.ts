/** Confirms that the cases of stream queues, which test/adapters/amqp/streams.test.ts runs on meshmq, hold in RabbitMQ. */
import { connect } from 'amqplib'
import { afterAll, beforeAll } from 'vitest'
import { describeStreamQueues } from '../adapters/amqp/stream-cases.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { freePorts } from '../support/place.ts'
import { type Rabbitmq, startRabbitmq } from './rabbitmq.ts'

let rabbitmq: Rabbitmq

beforeAll(async () => {
  rabbitmq = await startRabbitmq(await freePorts(3), ['/'])
}, 360_000)

afterAll(() => rabbitmq?.close())

describeStreamQueues(async () => {
  const connection = await connect(`amqp://127.0.0.1:${rabbitmq.port}`)
  let isOpen = true
  connection.on('error', () => {}).on('close', () => (isOpen = false))
  closeAfterTest({ close: async () => void (isOpen && (await connection.close())) })
  return connection
})
