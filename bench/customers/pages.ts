/** A process with the clients of many customers. Each has a subscription of its own. */
import { readBuild } from '../build.ts'
import { inGroups } from '../in-groups.ts'

export interface Customer {
  readonly subject: string
  readonly token: string
}

/** Without `customers`, the process only answers with the number of distinct messages that have arrived. */
export interface PagesCall {
  readonly servers?: readonly string[]
  readonly customers?: readonly Customer[]
}

const { connect } = (await import(readBuild().sdk)) as typeof import('../../client/index.ts')
const received = new Set<unknown>()

process.on('disconnect', () => process.exit())
process.on('message', async ({ servers = [], customers = [] }: PagesCall) => {
  await inGroups(customers.length, async (i) => {
    const { subject, token } = customers[i]!
    const client = await connect({ servers: [...servers], token, logger: false })
    await client.subscribe(`inbox.${subject}.#`, ({ body }) => void received.add(body))
  })
  process.send!(received.size)
})
process.send!(0)
