/** One node of the shop's cluster, in a process of its own, so that you can kill it. */
import { once } from 'node:events'
import process from 'node:process'
import { startNode } from 'meshmq/node'

const disconnected = once(process, 'disconnect')
await startNode({ ...JSON.parse(process.env.SHOP_NODE), logger: false })
await disconnected
process.exit()
