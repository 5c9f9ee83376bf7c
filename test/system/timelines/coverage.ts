/** The rules that every timeline must keep, whichever clients have made its messages. */
import type { Timeline, TimelineMessage } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'

export const NEVER_WRONG = 'a timeline is never wrong'
export const ADMITS_GAPS = 'a timeline is complete, or admits a gap'

/** Whether the node claims to know every event from this time on. */
export function covers({ since, gaps }: Timeline, time: Date): boolean {
  return since < time && gaps.every(({ to }) => to < time)
}

export function violation(rule: string, what: string, timeline: Timeline): Violation {
  return new Violation(rule, `${what}: ${JSON.stringify(timeline)}`)
}

/** Checks what needs no knowledge of the clients. */
export function checkShape(timeline: Timeline): void {
  const { messages, gaps } = timeline
  const fail = ({ id }: TimelineMessage, what: string, rule = NEVER_WRONG) => violation(rule, `${id} ${what}`, timeline)
  for (const message of messages) {
    if (messages.findLast(({ id }) => id === message.id) !== message) throw fail(message, 'is listed twice')
    for (const { queue, attempts, end, endedAt } of message.copies) {
      if (end === 'unknown' && gaps.length === 0) throw fail(message, `has no end in ${queue}`, ADMITS_GAPS)
      if ((endedAt === undefined) !== (end === 'queued' || end === 'unknown'))
        throw fail(message, `is ${end} in ${queue}, with the time ${endedAt}`)
      const isFinal = ({ outcome }: (typeof attempts)[number]) => outcome === 'acknowledged' || outcome === 'running'
      if (attempts.slice(0, -1).some(isFinal)) throw fail(message, `has an attempt after the last one in ${queue}`)
    }
  }
}
