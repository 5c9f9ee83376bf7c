/** The virtual hosts, queues and streams that the user of a request may see. */

import { decodeName } from '../../../wire/model/name-escape.ts'
import { VALUE_STORE } from '../../../wire/model/names.ts'
import { missingPermission } from '../../../wire/model/permissions/refusals.ts'
import {
  isConfinedToHosts,
  mayUseHost,
  Namespace,
  prefixIn,
  prefixOf,
  ROOT_HOST,
} from '../../../wire/model/virtual-host.ts'
import { principalOf } from '../../auth/access.ts'
import type { Machine } from '../../machine/index.ts'
import { notFound, notPermitted } from './errors.ts'
import { visitAll } from './slices.ts'
import type { Call } from './source.ts'
import { countsOfStream, type QueueCounts } from './stats.ts'

/** A queue or stream as AMQP clients name it: by its virtual host, and its name within that host. */
export interface HostedQueue {
  readonly vhost: string
  readonly name: string
  readonly counts: QueueCounts
}

export class View {
  readonly #call: Call
  readonly #machine: Machine
  readonly #prefixes: ReadonlySet<string>
  readonly #namespaces = new Map<string, Namespace>()

  constructor(call: Call) {
    this.#call = call
    this.#machine = call.source.replica.machine
    this.#prefixes = this.#machine.routing.prefixes
  }

  /** A user with the permission `observe` sees all virtual hosts and queues. */
  get observes(): boolean {
    return this.#call.access.may(this.#call.user, 'observe')
  }

  async hosts(): Promise<string[]> {
    const hosts: string[] = []
    await visitAll([ROOT_HOST, ...[...this.#prefixes].map(decodeName)], (vhost) => {
      if (this.#seesHost(vhost)) hosts.push(vhost)
    })
    return hosts.sort()
  }

  checkHost(vhost: string): void {
    if (!this.#namespaceOf(vhost).exists) throw notFound()
    if (!this.#seesHost(vhost)) throw notPermitted('User not authorised to access virtual host')
  }

  /** Throws ApiError, which does not reveal whether a queue exists that the user may not see. */
  queue(vhost: string, name: string): HostedQueue {
    this.checkHost(vhost)
    const { access, user } = this.#call
    const fullName = this.#namespaceOf(vhost).fullName(name)
    if (!this.observes && !access.may(user, 'read', fullName)) {
      throw notPermitted(missingPermission(user.name, 'read', fullName))
    }
    const stream = this.#machine.streams.counts(fullName)
    const counts = stream === undefined ? this.#machine.queues.get(fullName) : countsOfStream(stream)
    if (counts === undefined || !this.#seesQueue(fullName)) throw notFound()
    return { vhost, name, counts }
  }

  /** Visits the user's queues and streams in time slices: all of them, or those of one virtual host. */
  visitQueues(visit: (queue: HostedQueue) => void, only?: string): Promise<void> {
    return visitAll(this.#allCounts(), (counts) => {
      const vhost = this.#hostOf(counts.name)
      if ((only !== undefined && vhost !== only) || !this.#seesQueue(counts.name)) return
      visit({ vhost, name: this.#namespaceOf(vhost).localName(counts.name), counts })
    })
  }

  /** Leaves out the store of Redis's keys, which tools would take for an unused queue with a backlog. */
  *#allCounts(): Iterable<QueueCounts> {
    yield* this.#machine.queues.all()
    for (const stream of this.#machine.streams.allCounts())
      if (stream.name !== VALUE_STORE) yield countsOfStream(stream)
  }

  /** An exclusive queue belongs to another connection, so only a user with `observe` sees it. */
  #seesQueue(fullName: string): boolean {
    const { access, user } = this.#call
    return this.observes || (this.#machine.queues.ownerOf(fullName) === undefined && access.may(user, 'read', fullName))
  }

  /** A user sees a virtual host by the same rule that admits an AMQP connection to it. */
  #seesHost(vhost: string): boolean {
    if (this.observes) return true
    const permissions = this.#machine.users.permissionsOf(principalOf(this.#call.user))
    if (vhost === ROOT_HOST) return permissions === undefined || !isConfinedToHosts(permissions, this.#prefixes)
    return permissions !== undefined && mayUseHost(permissions, prefixOf(vhost))
  }

  #hostOf(fullName: string): string {
    const prefix = prefixIn(fullName, this.#prefixes)
    return prefix === undefined ? ROOT_HOST : decodeName(prefix)
  }

  #namespaceOf(vhost: string): Namespace {
    return this.#namespaces.getOrInsertComputed(vhost, () => new Namespace(vhost, this.#prefixes))
  }
}
