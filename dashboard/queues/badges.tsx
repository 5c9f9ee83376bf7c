/** Badges that summarize the settings of a queue. */
import type { DeadLetterRoute, QueueFigures } from '../../client/browser.ts'
import type { PerKeyRule, Rate } from '../../wire/model/queue-settings.ts'
import { count, counted, exactBytes, exactDuration, moment } from '../format.ts'
import { type Badge, BadgeList } from '../parts/badge-list.tsx'
import { deadLetterText, rateText } from './settings.tsx'

/** The settings that have a badge, in display order. */
const badgeFor: Readonly<Record<string, (value: never, queue: QueueFigures) => Badge | undefined>> = {
  paused: (paused: boolean, { resumesAtMs }: QueueFigures) => {
    const text = resumesAtMs === undefined ? 'paused' : `paused until ${moment(new Date(resumesAtMs))}`
    return paused ? { text, title: 'An operator has paused this queue', isWarning: true } : undefined
  },
  durable: (durable: boolean) =>
    durable ? undefined : { text: 'deleted when unused', title: 'The queue is deleted when it is no longer used' },
  exclusive: (exclusive: boolean) =>
    exclusive ? { text: 'exclusive to one client', title: 'The queue belongs to one client' } : undefined,
  maxAttempts: (attempts: number) => ({
    text: `up to ${counted(attempts, 'attempt')}`,
    title: 'Messages that fail this often become dead letters',
  }),
  ttlMs: (ms: number) => ({
    text: `messages expire after ${exactDuration(ms)}`,
    title: 'The TTL of the messages in this queue',
  }),
  deadLetter: (to: string | false | DeadLetterRoute) => {
    if (to === false || (typeof to === 'object' && 'drop' in to)) {
      return { text: 'deletes dead letters', title: 'Rejected messages are deleted' }
    }
    if (typeof to === 'string') return { text: `dead letters to ${to}`, title: `Dead letters go to the queue ${to}` }
    return {
      text: `dead letters to ${deadLetterText(to)}`,
      title: `Dead letters are published again, to ${deadLetterText(to)}`,
    }
  },
  maxLength: (length: number) => ({
    text: `up to ${counted(length, 'message')}`,
    title: 'Maximum length of the queue',
  }),
  maxBytes: (size: number) => ({ text: `up to ${exactBytes(size)}`, title: 'Maximum size of the queue' }),
  rate: (rate: Rate) => ({ text: `delivers up to ${rateText(rate)}`, title: 'Rate limit of deliveries' }),
  perKey: ({ concurrency = 1, rate }: PerKeyRule) => ({
    text: `${count(concurrency)} in flight${rate ? ` and ${rateText(rate)}` : ''} per key`,
    title: 'The queue has a rule for messages with the same key',
  }),
  singleActive: (isSingle: boolean) =>
    isSingle ? { text: 'one consumer at a time', title: 'One consumer gets all messages' } : undefined,
}

export function Badges({ queue }: { readonly queue: QueueFigures }) {
  const badges = Object.entries(badgeFor).flatMap(([setting, make]) => {
    const value = queue[setting]
    const badge = value === undefined ? undefined : make(value as never, queue)
    return badge === undefined ? [] : [badge]
  })
  return <BadgeList badges={badges} />
}
