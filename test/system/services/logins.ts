/** Runs in which all clients log in as one user, each with a certificate of its own. */
import type { Client } from '../../../client/index.ts'
import { CERTIFICATE_ISSUER } from '../../../wire/model/trust.ts'
import type { Random } from '../../support/random.ts'
import { Actor, type ActorContext } from '../actors.ts'
import type { SimulatedClient } from '../client.ts'
import { EPOCH_MS } from '../node.ts'
import { USER } from './history.ts'

const DOMAIN = 'clients.example'

export function certify({ host, name: process }: SimulatedClient, name = process, domain = DOMAIN): void {
  const claims = { cn: name, dns: [domain] }
  host.certificate = { issuer: CERTIFICATE_ISSUER, claims, subject: name, expiresAtMs: 2 * EPOCH_MS }
}

/** Adds the user, and then starts `next`. */
export class UserCreator extends Actor {
  readonly #next: Actor

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, next: Actor) {
    super(process, shared, random)
    this.#next = next
  }

  /** The first user ends the anonymous connections, so each attempt has a new client. */
  protected work(client: Client): void {
    const again = () => this.after(100, () => this.start())
    const adding = addUser(client).finally(() => void client.close().catch(() => {}))
    this.follow(adding, (isThere) => (isThere ? this.#next.start() : again()), again)
  }
}

async function addUser({ admin }: Client): Promise<boolean> {
  if ((await admin.users()).length > 0) return true
  const all = ['#']
  const rights = { admin: true, manage: true, observe: true, publish: all, subscribe: all, respond: all, queues: all }
  // The first user needs a credential that the node knows, and simulated nodes have no TLS options.
  const tokens = { unused: 'a-token-that-nobody-uses' }
  await admin.setUser(USER, { tokens, trust: { [`certificate:dns=${DOMAIN}`]: true }, rights })
  return false
}
