/** The policies of all virtual hosts, and the search for those that match a queue, stream or exchange. */
import { isPolicyFor, type ListedPolicy, type QueueType } from '../../../../wire/model/policies/policy.ts'
import type { Regex, StepCounter } from '../../../../wire/model/policies/regex.ts'

/** A policy as the state holds it. It is never changed, only replaced. */
export interface StoredPolicy extends ListedPolicy {
  /**
   * The full names of the exchanges and the queue that the policy refers to. As in a declaration, the names are
   * resolved once, when the policy is set. So adding a virtual host later does not change their meaning.
   */
  readonly targets: {
    readonly deadLetterExchange?: string
    /** The dead-letter routing key, resolved to a full queue name. The default exchange '' routes by full names. */
    readonly deadLetterQueue?: string
    readonly alternate?: string
  }
  /**
   * If true, the policy's dead-letter settings do not apply to exclusive queues. Set if the policy's author may not
   * read exclusive queues, since the author could otherwise read their messages as dead letters.
   */
  readonly sparesExclusive: boolean
  /**
   * Set for an operator policy that can only shorten the retention of streams. An operator policy from before machine
   * version 7 lacks the flag, and still replaces the retention. Otherwise the upgrade could remove messages.
   */
  readonly onlyLowers?: true
}

export interface CompiledPolicy {
  readonly stored: StoredPolicy
  readonly regex: Regex
  /** How much the policy counts toward `limits.policiesSizeMax`. */
  readonly size: number
}

export interface PolicySubject {
  readonly virtualHost: string
  /** The name of the queue, stream or exchange, without the prefix of its virtual host. */
  readonly name: string
  readonly type: QueueType | 'exchange'
  /** True for a queue or stream that was not created through AMQP. */
  readonly isForeign: boolean
}

type Identity = Pick<ListedPolicy, 'virtualHost' | 'policy' | 'operator'>

const encoder = new TextEncoder()

export function compiledPolicyOf(stored: StoredPolicy, regex: Regex): CompiledPolicy {
  return { stored, regex, size: regex.size + JSON.stringify(stored).length }
}

export class Policies {
  /**
   * The names of the queues, streams and exchanges whose policies may be outdated, in the order in which they will be
   * updated. The name of an exchange has the prefix `EXCHANGE_MARK`.
   */
  readonly pending = new Set<string>()
  count = 0
  size = 0
  /** The policies of each virtual host that has any, by falling priority, and then by name. */
  readonly #byHost = new Map<string, readonly CompiledPolicy[]>()

  all(): CompiledPolicy[] {
    return [...this.#byHost.keys()].sort().flatMap((virtualHost) => this.of(virtualHost))
  }

  of(virtualHost: string): readonly CompiledPolicy[] {
    return this.#byHost.get(virtualHost) ?? []
  }

  get({ virtualHost, policy, operator }: Identity): CompiledPolicy | undefined {
    return this.of(virtualHost).find(({ stored }) => stored.policy === policy && stored.operator === operator)
  }

  set(added: CompiledPolicy): void {
    const { virtualHost } = added.stored
    this.delete(added.stored)
    this.#byHost.set(virtualHost, [...this.of(virtualHost), added].sort(byPrecedence))
    this.count++
    this.size += added.size
  }

  delete(identity: Identity): void {
    const removed = this.get(identity)
    if (removed === undefined) return
    const others = this.of(identity.virtualHost).filter((each) => each !== removed)
    if (others.length === 0) this.#byHost.delete(identity.virtualHost)
    else this.#byHost.set(identity.virtualHost, others)
    this.count--
    this.size -= removed.size
  }

  match(subject: PolicySubject, operator: boolean, counter: StepCounter): StoredPolicy | undefined {
    const name = encoder.encode(subject.name)
    return this.of(subject.virtualHost).find(({ stored, regex }) => {
      counter.steps++
      if (stored.operator !== operator || (stored.amqpOnly && subject.isForeign)) return false
      counter.steps += Object.keys(stored.definition).length
      return isPolicyFor(stored, subject.type) && regex.matches(name, counter)
    })?.stored
  }
}

/** RabbitMQ leaves the choice between equal priorities undefined. Here the lower name wins. */
function byPrecedence({ stored: a }: CompiledPolicy, { stored: b }: CompiledPolicy): number {
  if (a.priority !== b.priority) return a.priority > b.priority ? -1 : 1
  if (a.policy !== b.policy) return a.policy < b.policy ? -1 : 1
  return Number(a.operator) - Number(b.operator)
}
