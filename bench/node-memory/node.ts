/** The process of the measured node. It sends its ports, and then answers each message with its live memory. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { startNode } from '../../node/index.ts'
import { liveMemory } from '../backlog/meters.ts'

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

const listen = '127.0.0.1:0'
const adapters = { amqp: { listen }, kafka: { listen }, sqs: { listen }, redis: { listen } }
const address = `127.0.0.1:${await freePort()}`
const place = { id: 'n1', listen: address, cluster: { n1: `ws://${address}` }, dataDir: process.argv[2]! }
const node = await startNode({ ...place, ...adapters, thread: false, logger: 'error' })
await node.ready()
process.on('message', async () => process.send!(await liveMemory()))
process.on('disconnect', () => process.exit())
process.send!({ sdk: node.port, ...node.adapterPorts })
