/** Badges that summarize the settings of an exchange. */

import type { Exchange } from '../../client/browser.ts'
import { policyText } from '../../wire/model/policies/policy.ts'
import { type Badge, BadgeList } from '../parts/badge-list.tsx'

export function ExchangeBadges({ exchange }: { readonly exchange: Exchange }) {
  const { durable, autoDelete, internal, alternate, hashHeader, delayed } = exchange
  const source = policyText(exchange.policies, 'alternate')
  const badges: (Badge | false)[] = [
    delayed === true && { text: 'delays by x-delay', title: 'AMQP publishers delay messages with the header x-delay' },
    hashHeader !== undefined && { text: `hashes the header ${hashHeader}`, title: 'This header chooses the binding' },
    !durable && { text: 'declared as not durable', title: 'It is stored like every other exchange.' },
    autoDelete && { text: 'deleted with its last binding', title: 'Declared as auto-delete' },
    internal && { text: 'only for other exchanges', title: 'Only other exchanges can route messages to it' },
    alternate !== undefined && {
      text: `unroutable messages to ${alternate}`,
      title: `Unroutable messages go to ${alternate}${source === undefined ? '' : `, by the ${source}`}`,
    },
  ]
  return <BadgeList badges={badges.filter((badge) => badge !== false)} />
}
