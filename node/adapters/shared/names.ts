/** Explains why a client cannot have a name: it is the store of Redis's keys, or it belongs to the other kind of object. */

import { VALUE_STORE } from '../../../wire/model/names.ts'
import type { AdapterHost } from './adapter.ts'

/**
 * The reason for refusing to create or delete `VALUE_STORE`. Cleanup scripts delete whatever looks like a queue or a
 * topic, and another object of that name would keep Redis from storing keys.
 */
export const VALUE_STORE_IS_RESERVED = `'${VALUE_STORE}' is reserved for the keys of Redis clients`

const RULE = 'a queue cannot share its name with a stream or Kafka topic'

/**
 * If a client needs a queue and the name belongs to a stream, or the reverse, logs that and returns the text for the
 * client's error. The line has no field that differs between retries, so the node's logger only counts its repetitions.
 */
export function reportNameConflict(
  { config, publicFacts }: Pick<AdapterHost, 'config' | 'publicFacts'>,
  protocol: string,
  name: string,
  wanted: 'queue' | 'stream',
): string | undefined {
  const existing = publicFacts.kindOf(name)
  if (existing === undefined || existing === wanted) return undefined
  config.logger.warn(RULE, { protocol, wanted, existing: `${existing} '${name}'` })
  return nameConflictText(existing, name)
}

/** The rule comes before the name, since AMQP truncates long error texts. */
export function nameConflictText(existing: 'queue' | 'stream', name: string): string {
  return `${RULE}, and the ${existing} '${name}' exists already`
}
