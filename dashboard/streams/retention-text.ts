/** Formats the retention of a stream. */
import type { Retention } from '../../client/browser.ts'
import { counted, exactBytes, exactDuration } from '../format.ts'

/** `forever`, or the limits: `7 d, 10.0 GiB, 1,000 messages`. */
export function retentionText(retention: Retention): string {
  if (retention === 'forever') return retention
  if (retention === 'latest') return 'last value of each key'
  const { ageMs, bytes: size, count } = retention
  const limits = [ageMs && exactDuration(ageMs), size && exactBytes(size), count && counted(count, 'message')]
  return limits.filter((limit) => limit !== undefined).join(', ')
}
