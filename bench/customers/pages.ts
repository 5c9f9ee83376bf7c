/**
 * A process with the clients of many customers. Each has a subscription or a key of its own, reads a shared stream, or is
 * only connected.
 */
import { readBuild } from '../build.ts'
import { forEach } from '../for-each.ts'
import { inGroups } from '../in-groups.ts'

export interface Customer {
  readonly subject: string
  readonly token: string
}

export type Activity = 'subscribe' | 'follow' | 'read' | 'none'

/** Without `customers`, the process only answers with the number of distinct messages that have arrived. */
export interface PagesCall {
  readonly servers?: readonly string[]
  readonly customers?: readonly Customer[]
  readonly activity?: Activity
}

const { connect } = (await import(readBuild().sdk)) as typeof import('../../client/index.ts')
const received = new Set<unknown>()
let pricesRead = 0

process.on('disconnect', () => process.exit())
process.on('message', async ({ servers = [], customers = [], activity }: PagesCall) => {
  await inGroups(customers.length, async (i) => {
    const { subject, token } = customers[i]!
    const client = await connect({ servers: [...servers], token, logger: false })
    if (activity === 'subscribe') await client.subscribe(`inbox.${subject}.#`, ({ body }) => void received.add(body))
    if (activity === 'read') {
      const prices = client.stream('prices').read({ from: 'new' })
      await prices.position()
      void forEach(prices, () => pricesRead++)
    }
    if (activity !== 'follow') return
    const reader = client.stream('notices').read({ key: subject })
    // Each key has one old notice.
    await reader.next()
    void forEach(reader, ({ body }) => received.add(body))
  })
  process.send!(received.size + pricesRead)
})
process.send!(0)
