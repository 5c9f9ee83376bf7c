/** `/api/queues`: one queue, or a list. */
import { notFound } from './errors.ts'
import { arranged } from './lists.ts'
import { queueRows } from './queue-row.ts'
import { countReaders } from './readers.ts'
import type { RegexFilter } from './regex-filter.ts'
import type { RowList } from './response.ts'
import type { Call } from './source.ts'
import { type HostedQueue, View } from './view.ts'

export async function showQueue(call: Call, vhost: string, name: string): Promise<object> {
  const queue = new View(call).queue(vhost, name)
  const row = queueRows(call, await countReaders(call, queue.counts))(queue)
  if (row === undefined) throw notFound()
  return row
}

export async function listQueues(call: Call, regexes: RegexFilter, vhost?: string): Promise<RowList> {
  const view = new View(call)
  if (vhost !== undefined) view.checkHost(vhost)
  const all: HostedQueue[] = []
  await view.visitQueues((queue) => all.push(queue), vhost)
  return await arranged(all, call.query, regexes, queueRows(call, await countReaders(call)))
}
