/** DescribeLogDirs. A node has one log directory, its data directory, which holds every partition. */
import { statfs } from 'node:fs/promises'
import path from 'node:path'
import type { Handler } from '../request-context.ts'
import { mapInSlices } from '../slices.ts'
import { isListed, visibleTopics } from '../topics/names.ts'

export const describeLogDirs: Handler<'DescribeLogDirs'> = async (request, context) => {
  // Ignore a failure to catch up with the leader. The response describes only this node, so it needs no quorum.
  await context.catchUp().catch(() => {})
  const wanted = request.topics && new Map(request.topics.map(({ topic }) => [topic, new Set<number>()]))
  for (const { topic, partitions } of request.topics ?? []) for (const each of partitions) wanted!.get(topic)!.add(each)
  const topics = await mapInSlices(
    visibleTopics(context).filter(([topic, { name }]) => wanted?.has(topic) ?? isListed(name)),
    ([name, stream]) => ({
      name,
      partitions: [...(wanted?.get(name) ?? Array(stream.partitions).keys())].flatMap((partitionIndex) => {
        const found = context.view.partition(stream.name, partitionIndex)
        return found ? { partitionIndex, partitionSize: Math.round(found.bytes) } : []
      }),
    }),
    ([, stream]) => stream.partitions,
  )
  const directory = context.may('observe') ? await directoryOf(context.host.config.dataDir) : { logDir: 'data' }
  return { results: [{ ...directory, topics: topics.filter(({ partitions }) => partitions.length > 0) }] }
}

async function directoryOf(dataDir: string) {
  const disk = await statfs(dataDir).catch(() => undefined)
  const sizes = disk && { totalBytes: disk.blocks * disk.bsize, usableBytes: disk.bavail * disk.bsize }
  return { logDir: path.resolve(dataDir), ...sizes }
}
