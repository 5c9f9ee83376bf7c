/**
 * Knows where the other nodes are, and tells the mesh whom to dial. An entry of the option `cluster` comes first, so
 * that an operator can correct an address, unless it names one that the member has left. Next is the newest membership in
 * the log, and then the applied one, whose members may still be needed to commit their own removal.
 *
 * A directory that runs elsewhere than a membership says may be a copy, which must never reach the original cluster. It
 * dials what its options name, and the leader that those name. It uses that membership's addresses only when its options
 * have led it to one of them.
 */
import { allMembers, isSameMember, type Member, type Membership, memberIds } from '../../raft/index.ts'
import { isDialable, isLoopbackUrl } from '../config/address.ts'
import { dialedUrl, type NodeConfig } from '../config/config.ts'
import type { PeerIdentity } from '../peers/handshake.ts'
import type { Mesh } from '../peers/mesh.ts'

export interface AddressBookOptions {
  readonly config: NodeConfig
  readonly mesh: Pick<Mesh, 'follow' | 'identities' | 'peerIds' | 'self' | 'urlOf'>
  /** Whether clients must log in. */
  readonly needsLogin: () => boolean
  readonly applied: () => Membership | undefined
  readonly newest: () => Membership | undefined
}

export class AddressBook {
  readonly #options: AddressBookOptions
  /** The addresses that the answers to this node's calls have named, by id. Its log may not list those nodes. */
  readonly #hints = new Map<string, string>()
  /** Where calls have reached the nodes of a cluster. A node without a membership cannot tell which entries are outdated. */
  readonly #reached = new Map<string, string>()

  constructor(options: AddressBookOptions) {
    this.#options = options
  }

  /** Makes the mesh follow the memberships. */
  update(): void {
    const { config, mesh } = this.#options
    const urls = new Map<string, string>()
    for (const id of new Set([...this.ids(), ...this.#hints.keys()])) {
      const url = id === config.id ? undefined : this.urlOf(id)
      if (url !== undefined) urls.set(id, url)
    }
    mesh.follow(urls)
  }

  hint(id: string, url: string): void {
    if (id === this.#options.config.id) return
    this.#hints.set(id, url)
    this.update()
  }

  onReached({ clusterId, node }: PeerIdentity, url: string): void {
    if (clusterId !== undefined && this.#options.newest() === undefined) this.#reached.set(node, url)
  }

  forgetHints(): void {
    this.#hints.clear()
    this.#reached.clear()
  }

  /** This node, the members, and the nodes of the option `cluster` that are not known to be removed. */
  ids(): string[] {
    const { applied, config, newest } = this.#options
    const members = memberIds(applied(), newest())
    const removed = newest()?.removed?.map(({ id }) => id) ?? []
    const configured = Object.keys(config.cluster).filter((id) => members.includes(id) || !removed.includes(id))
    return [...new Set([...configured, ...members, config.id])]
  }

  /** The members that the other nodes know, but this one cannot dial. */
  unaddressed(): string[] {
    const ids = new Set(allMembers(this.#options.applied()).flatMap(({ id, url }) => (url === undefined ? id : [])))
    return [...ids].filter((id) => this.urlOf(id) === undefined)
  }

  /** The addresses that the connected nodes advertise. */
  advertised(): string[] {
    const { mesh } = this.#options
    const urls = mesh.peerIds.flatMap((id) => mesh.identities(id)).flatMap(({ url }) => url ?? [])
    return urls.filter((url) => this.trusts(url)).map((url) => this.toDial(url))
  }

  urlOf(id: string): string | undefined {
    const { config, mesh } = this.#options
    if (id === config.id) return config.advertise ?? this.#configured(id)
    const url = this.#stored(id)?.url ?? this.#hints.get(id)
    return this.#configured(id) ?? (url === undefined ? mesh.urlOf(id) : this.toDial(url))
  }

  /** The address of a node, as far as this node knows one that others can dial. */
  toShare(id: string): string | undefined {
    const url = this.urlOf(id)
    return url !== undefined && isDialable(url) ? url : undefined
  }

  /**
   * The address to store for a member that has not asked for that. It must agree with what the member advertises. An
   * entry in `cluster` may be this node's own route, which would later count as an address that the member has left.
   */
  toStore(id: string): string | undefined {
    const { config, mesh } = this.#options
    const url = this.toShare(id)
    const agrees = (peer: PeerIdentity) => peer.url === undefined || isSameHost(peer.url, url)
    return id === config.id || mesh.identities(id).some(agrees) ? url : this.#stored(id)?.url
  }

  toDial(url: string): string {
    return dialedUrl(url, this.#options.config.tls)
  }

  isAt(id: string, url: string): boolean {
    return this.toDial(url) === this.urlOf(id)
  }

  /** Whether the newest membership has another address for this directory than the one at which it runs. */
  get hasMoved(): boolean {
    const own = this.#ownIn(allMembers(this.#options.newest()))
    return own !== undefined && !this.#isHere(own)
  }

  /** The stored address of a member, if the option `cluster` overrides it with another one. */
  overridden(id: string): string | undefined {
    const stored = this.#stored(id)?.url
    return stored === undefined || this.isAt(id, stored) ? undefined : stored
  }

  /**
   * Whether the handshake alone shows that a node at this address belongs to the cluster's operator. The default secret
   * is public, and a CA may sign certificates for others than members. A member reads all data, so a local process may
   * become one only if it could read that as a client too.
   */
  trusts(url: string): boolean {
    const { hasSecret, loopbackOnly, proxyProtocol } = this.#options.config
    if (hasSecret) return true
    return loopbackOnly && proxyProtocol.length === 0 && isLoopbackUrl(url) && !this.#options.needsLogin()
  }

  /**
   * A node of the cluster may have become a member while this node was away, and may need its vote. The handshake has
   * refused the nodes of other clusters.
   */
  ofUnlisted({ node, clusterId, url }: PeerIdentity): string | undefined {
    const isTrusted = clusterId !== undefined && url !== undefined && this.trusts(url)
    return this.#configured(node) ?? (isTrusted ? this.toDial(url) : undefined)
  }

  #configured(id: string): string | undefined {
    const { cluster } = this.#options.config
    if (!Object.hasOwn(cluster, id)) return undefined
    if (this.#options.newest() === undefined) return this.#reached.get(id) ?? cluster[id]
    return this.#stored(id)?.formerUrls?.some((url) => isSameHost(url, cluster[id])) ? undefined : cluster[id]
  }

  /** While a new directory replaces a voter, the address is the learner's. */
  #stored(id: string): Member | undefined {
    const { applied, newest } = this.#options
    const members = [applied(), newest()].flatMap((membership) => {
      const own = this.#ownIn([...allMembers(membership), ...(membership?.removed ?? [])])
      const isFound = allMembers(membership).some((member) => isSameHost(member.url, this.#hints.get(member.id)))
      return own !== undefined && (this.#isHere(own) || isFound) ? allMembers(membership) : []
    })
    return members.findLast((member) => member.id === id && member.url !== undefined)
  }

  #ownIn(members: readonly Member[]): Member | undefined {
    const { node: id, incarnation } = this.#options.mesh.self
    return members.find((member) => isSameMember(member, { id, incarnation }))
  }

  #isHere({ url }: Member): boolean {
    return url === undefined || isSameHost(url, this.#options.config.advertise)
  }
}

/** A change between `ws` and `wss` is no move. */
function isSameHost(one: string | undefined, other: string | undefined): boolean {
  return one !== undefined && other !== undefined && (one === other || new URL(one).host === new URL(other).host)
}
