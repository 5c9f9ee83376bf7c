/** Parses the command-line options for a stream's retention, and formats a retention as text. */

import { type Command, Option } from 'commander'
import type { Retention } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { RETENTION_LIMITS } from '../../../wire/model/stream.ts'
import { formatDuration, parseDuration, withUnit } from '../io/duration.ts'
import { parseInteger } from '../io/parse.ts'
import { formatSize, parseSize } from '../io/size.ts'

export interface RetentionOptions {
  readonly maxAge?: number
  readonly maxBytes?: number
  readonly maxCount?: number
  readonly forever?: boolean
}

export function addRetentionOptions(command: Command): Command {
  return command
    .option('--max-age <duration>', 'keep messages for this time, such as 7d', (text) =>
      parseDuration(1, Number.MAX_SAFE_INTEGER)(withUnit(text)),
    )
    .option('--max-bytes <size>', 'keep this much in each partition, such as 500MB or 10GiB', parseSize)
    .option('--max-count <n>', 'keep this many messages in each partition', parseInteger(1))
    .addOption(new Option('--forever', 'keep all messages').conflicts(['maxAge', 'maxBytes', 'maxCount']))
}

export function retentionOf({ maxAge, maxBytes, maxCount, forever }: RetentionOptions): Exclude<Retention, 'latest'> {
  if (forever) return 'forever'
  if ((maxAge ?? maxBytes ?? maxCount) !== undefined) return { ageMs: maxAge, bytes: maxBytes, count: maxCount }
  throw new MeshError('Validation', 'a stream needs a retention: --max-age, --max-bytes, --max-count or --forever')
}

/** Whether a limit of `retention` is lower than that of `other`. An absent limit is the highest. */
export function keepsLess(retention: Retention, other: Retention): boolean {
  if (typeof retention === 'string') return false
  const limits = typeof other === 'string' ? {} : other
  return RETENTION_LIMITS.some((name) => (retention[name] ?? Infinity) < (limits[name] ?? Infinity))
}

/**
 * Formats a retention as `forever`, `latest`, or `age=7d,bytes=10GiB,count=1000`. The text has no spaces, so that
 * scripts see it as one column.
 */
export function formatRetention(retention: Retention): string {
  if (typeof retention === 'string') return retention
  const { ageMs, bytes, count } = retention
  const limits = [
    ageMs && `age=${formatDuration(ageMs)}`,
    bytes && `bytes=${formatSize(bytes)}`,
    count && `count=${count}`,
  ]
  return limits.filter((limit) => limit !== undefined).join(',')
}
