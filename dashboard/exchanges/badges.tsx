/** Badges that summarize the settings of an exchange. */

import type { Exchange } from '../../client/browser.ts'
import { policyText } from '../../wire/model/policies/policy.ts'
import { type Badge, BadgeList } from '../parts/badge-list.tsx'

export function ExchangeBadges({ exchange }: { readonly exchange: Exchange }) {
  const { durable, autoDelete, internal, alternate, hashHeader, delayed } = exchange
  const source = policyText(exchange.policies, 'alternate')
  const badges: (Badge | false)[] = [
    delayed === true && { text: 'delayed', title: 'AMQP publishers delay messages with the header x-delay' },
    hashHeader !== undefined && { text: `hashes ${hashHeader}`, title: 'This header chooses the binding' },
    !durable && { text: 'transient', title: 'Declared as not durable. It is stored like every other exchange.' },
    autoDelete && { text: 'auto-delete', title: 'The exchange is deleted with its last binding' },
    internal && { text: 'internal', title: 'Only other exchanges can route messages to it' },
    alternate !== undefined && {
      text: `AE ${alternate}`,
      title: `Unroutable messages go to ${alternate}${source === undefined ? '' : `, by the ${source}`}`,
    },
  ]
  return <BadgeList badges={badges.filter((badge) => badge !== false)} />
}
