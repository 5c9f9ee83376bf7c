/**
 * Formats the output of `meshmq backup` and `meshmq restore` about the data that a backup lacks, and about the bucket
 * objects that it depends on.
 */
import { counted } from '../../../wire/counted.ts'
import type { BackupVerification, BucketReference, MissingMessages } from '../../index.ts'

/** The most ranges of offsets that are printed for one stream. */
const RANGES_MAX = 20

type Losses = Partial<
  Pick<BackupVerification, 'missingEntries' | 'missingPages' | 'lostMessages' | 'missingMessages' | 'isLogCut'>
>

/** Missing pages do not count if retention has already removed their messages. */
export function hasUnacceptedLoss({ missingEntries, missingMessages = [], isLogCut }: Losses): boolean {
  return Boolean(missingEntries || isLogCut) || missingMessages.some(({ isAccepted }) => !isAccepted)
}

export function describeLosses(losses: Losses): string[] {
  const { missingEntries, missingPages, lostMessages, missingMessages = [], isLogCut } = losses
  const byStream = new Map<string, MissingMessages[]>()
  for (const range of missingMessages) {
    byStream.getOrInsert(range.stream, []).push(range)
  }
  return [
    isLogCut && 'the backup ends where the log of its node is damaged, and lacks all later messages and changes',
    missingPages &&
      `the backup lacks the messages in ${counted(missingPages, 'page of streams, which is', 'pages of streams, which are')} damaged or missing`,
    lostMessages && `the backup lacks ${counted(lostMessages, 'message')} of streams, which were damaged in the log`,
    missingEntries &&
      `the backup lacks the messages of ${counted(missingEntries, 'log entry', 'log entries')}, which are damaged on the disk of its node`,
    ...Array.from(byStream, ([stream, ranges]) => `stream '${stream}' lacks ${describeRanges(ranges)}`),
  ].filter((each) => typeof each === 'string')
}

function describeRanges(ranges: readonly MissingMessages[]): string {
  const shown = ranges.slice(0, RANGES_MAX).map(({ partition, first, next, key, isAccepted }) => {
    const offsets = next - first === 1 ? `offset ${first}` : `offsets ${first} to ${next - 1}`
    const object = key === undefined ? '' : ` (object ${key}${isAccepted ? ', whose loss was accepted' : ''})`
    return `${offsets} of partition ${partition}${object}`
  })
  const rest =
    ranges.length > RANGES_MAX ? `, and ${counted(ranges.length - RANGES_MAX, 'more range')}, which --json lists` : ''
  return shown.join(', ') + rest
}

export function describeReference({ objects, url, validUntil, isChecked }: BucketReference, losses: Losses): string {
  const [what, date] = [`the backup refers to ${counted(objects, 'object')} in ${url}`, validUntil.toISOString()]
  const isPast = validUntil.getTime() <= Date.now()
  if (!isChecked) return `${what}, which were not checked, and ${isPast ? 'expired' : 'expires'} at ${date}`
  const exception = describeLosses(losses).length > 0 ? ', apart from the messages that it lacks' : ''
  return `${what}, and ${isPast ? 'was' : 'is'} valid until ${date}${exception}. Their sizes were checked, but not their contents`
}
