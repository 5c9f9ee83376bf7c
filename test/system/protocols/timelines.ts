/** Compares the timelines of messages of all protocols with the history, once the audit has emptied the queues. */
import type { Timeline, TimelineMessage } from '../../../client/index.ts'
import { ADMITS_GAPS, checkShape, covers, NEVER_WRONG, violation } from '../timelines/coverage.ts'
import type { History, Sighting, Written } from './history.ts'
import { type Context, JOBS } from './role.ts'

const MESSAGES_PER_NODE = 40

export async function checkTimelines({ sdk, history, random }: Context, areClocksRight: boolean): Promise<void> {
  const check = async ([id, sighting]: [string, Sighting]) => {
    const timeline = await sdk.timeline(id)
    checkShape(timeline)
    const [message, ...others] = timeline.messages
    if (others.length > 0 || (message ?? { id }).id !== id) throw violation(NEVER_WRONG, `${id} is alone`, timeline)
    const problem = message && problemOf(history, sighting, message)
    if (problem !== undefined) throw violation(NEVER_WRONG, `${sighting.written.id} ${problem}`, timeline)
    if (!areClocksRight || !isCovered(timeline, sighting, message)) return
    const lack = message === undefined ? 'is missing' : lackOf(sighting, message)
    if (lack !== undefined) throw violation(ADMITS_GAPS, `${sighting.written.id} (${id}) ${lack}`, timeline)
    history.counts.protocolTimelines++
  }
  await Promise.all(
    random
      .shuffled([...history.sightings])
      .slice(0, MESSAGES_PER_NODE)
      .map(check),
  )
}

function isCovered(timeline: Timeline, { timestamp }: Sighting, message: TimelineMessage | undefined): boolean {
  const time = message?.timestamp ?? timestamp
  return time !== undefined && covers(timeline, time)
}

function problemOf(history: History, { written, ackedBy }: Sighting, { copies }: TimelineMessage): string | undefined {
  const emptied = [JOBS, ...history.queues, 'meshmq.dead-letters']
  for (const copy of copies.filter(({ queue }) => emptied.includes(queue))) {
    const { queue, end, by } = copy
    if (end === 'queued') return `is no longer in ${queue}`
    const isAudited = ackedBy?.queue === queue && by?.name === ackedBy.name
    // A Redis worker gives a job back by removing it from its own list, and pushing its body again.
    const isAcked = end === 'acknowledged' && (isAudited || queue.startsWith('processing-'))
    if (!mayHaveEnded(written, end) && !isAcked) return `cannot be ${end} in ${queue}`
  }
  return undefined
}

/** A message stays in some queue or stream until a client asks for its removal. */
function mayHaveEnded({ mayBeRemoved }: Written, end: string): boolean {
  return ['dead', 'expired', 'moved', 'removed', 'unknown'].includes(end) || mayBeRemoved === true
}

function lackOf({ stream, ackedBy }: Sighting, { streams, copies }: TimelineMessage): string | undefined {
  if (stream !== undefined && !streams.includes(stream)) return `lacks the stream ${stream}`
  if (copies.some(({ end }) => end === 'unknown')) return 'lacks an end'
  const last = copies.findLast(({ queue }) => queue === ackedBy?.queue)
  const isAcked = last?.end === 'acknowledged' && last.attempts.at(-1)?.consumer?.name === ackedBy?.name
  return ackedBy === undefined || isAcked ? undefined : `lacks the ack of ${ackedBy.name} in ${ackedBy.queue}`
}
