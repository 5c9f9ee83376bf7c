/** A real node and AMQP clients, for tests of channel methods. */
import amqp, { type Channel, type ChannelModel, type ConfirmChannel, type GetMessage } from 'amqplib'
import type { Client, ConnectOptions } from '../../../client/index.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { metricOf } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { nextNumber, perFile } from '../../support/per-file.ts'
import { type Introduction, RawClient } from './raw-client.ts'

/** With Nagle's algorithm, a method that follows one without a reply waits 40 ms for the delayed TCP acknowledgement. */
export const NO_DELAY = { noDelay: true }

const nodeOptions = perFile(
  () => ({ amqp: { listen: '127.0.0.1:0' } }),
  () => {},
)

/** The file's node starts when a test first needs it. */
const startedMesh = perFile(
  () => LoopbackMesh.start(nodeOptions(), 1),
  async (mesh) => (await mesh).close(),
)

async function amqpPort(): Promise<number> {
  return (await startedMesh()).node('n1').amqpPort!
}

export async function commitIndex(): Promise<number> {
  return (await startedMesh()).node('n1').status().commitIndex
}

/** Gives the node further options. Call it at the top level of the test file. */
export function configureNode(options: Parameters<typeof LoopbackMesh.start>[0] & object): void {
  Object.assign(nodeOptions(), options)
}

/** A name that no other test of the file uses. */
export function newName(): string {
  return `test.${nextNumber()}`
}

export async function connect(virtualHost = '/'): Promise<ChannelModel> {
  const url = `amqp://127.0.0.1:${await amqpPort()}/${encodeURIComponent(virtualHost)}`
  const connection = await amqp.connect(url, NO_DELAY)
  let isOpen = true
  connection.on('error', () => {}).on('close', () => (isOpen = false))
  closeAfterTest({ close: async () => void (isOpen && (await connection.close())) })
  return connection
}

export async function openChannel(virtualHost?: string): Promise<ConfirmChannel> {
  const channel = await (await connect(virtualHost)).createConfirmChannel()
  return channel.on('error', () => {})
}

/** Opens a frame-level client, with channel 1 open. */
export async function openRaw(introduction?: Introduction): Promise<RawClient> {
  const client = closeAfterTest(await RawClient.open(await amqpPort(), introduction))
  await client.openChannel(1)
  return client
}

/** Connects an SDK client to the same node. */
export async function sdk(options?: Partial<ConnectOptions>): Promise<Client> {
  return (await startedMesh()).client('n1', options)
}

/** Whether the node holds messages back because a client does not read. */
export async function hasSlowClient(): Promise<boolean> {
  const mesh = await startedMesh()
  return (await metricOf(mesh.url('n1'), 'meshmq_client_connections{state="slow"}')) === 1
}

/**
 * Runs the action on a channel of its own. Returns the code with which the node then closes the channel or the
 * connection.
 */
export async function codeOf(act: (channel: Channel) => unknown): Promise<number> {
  return (await rejectionOf(act)).code
}

/** Like `codeOf`, but also returns the error text as clients show it. */
export async function rejectionOf(
  act: (channel: Channel) => unknown,
  given?: ChannelModel,
): Promise<{ readonly code: number; readonly message: string }> {
  const connection = given ?? (await connect())
  const channel = await connection.createChannel()
  const refused = new Promise<Error & { code: number }>((resolve) => {
    channel.on('error', resolve)
    connection.on('error', resolve)
  })
  // The client rejects the call as well.
  Promise.resolve(act(channel)).catch(() => {})
  return await refused
}

export async function bodyOf(channel: Channel, queue: string): Promise<string | undefined> {
  const message = await channel.get(queue, { noAck: true })
  return message ? String(message.content) : undefined
}

export async function bodiesOf(channel: Channel, queue: string): Promise<string[]> {
  const bodies: string[] = []
  for (let body = await bodyOf(channel, queue); body !== undefined; body = await bodyOf(channel, queue))
    bodies.push(body)
  return bodies
}

/** Waits until the queue has a message, and takes it. */
export async function nextOf(channel: Channel, queue: string): Promise<GetMessage> {
  let message: GetMessage | false = false
  await eventually(async () => {
    message = await channel.get(queue)
    return message !== false
  })
  return message as unknown as GetMessage
}

/** Publishes to the queue, and waits until the messages are there. */
export async function fill(channel: ConfirmChannel, queue: string, ...bodies: readonly string[]): Promise<void> {
  for (const body of bodies) channel.sendToQueue(queue, Buffer.from(body))
  await channel.waitForConfirms()
}
