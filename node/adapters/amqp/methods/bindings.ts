/** What the bindings of queues and of exchanges have in common. */

import type { ExchangeBinding } from '../../../../wire/frames/control.ts'
import { headersText } from '../../../../wire/message/header-text.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Table } from '../codec/types.ts'
import { encodeKey } from '../mapping/routing-keys.ts'

export function sourceOf(
  host: Namespace,
  exchange: string,
  key: string,
  table: Table,
): Omit<ExchangeBinding, 'queue' | 'toExchange'> {
  const hasArguments = Object.keys(table).length > 0
  return {
    exchange: host.fullName(exchange),
    key: encodeKey(key),
    ...(hasArguments && { arguments: headersText(table) }),
  }
}

/** Each queue is bound to the default exchange by its name, and clients cannot change that. */
export function checkNotDefault(exchange: string): void {
  if (exchange === '') throw new AmqpError(403, 'operation not permitted on the default exchange')
}
