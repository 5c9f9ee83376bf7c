/**
 * Creates the namespaces and the veth pairs between them. Each node has one namespace, with an address for the other
 * nodes and the clients, and a second address for the harness, which no fault may touch. A hub namespace holds the
 * bridge. The bridge is not in the machine's own namespace, whose firewall could filter forwarded packets. The machine
 * is connected to the hub by a veth pair, and has an address there.
 */
import { randomBytes, randomInt } from 'node:crypto'
import { inside, runTool, runToolSync } from './commands.ts'
import { nameOf, newPrefix, sweep } from './names.ts'

/**
 * The last octet of the host's IP address. `HARNESS` is added to a node's last octet to get its address for the
 * harness.
 */
const MACHINE = 254
const HARNESS = 100

const TRIES = 20

export interface NodeNamespace {
  readonly id: string
  readonly name: string
  /** The address at which other nodes and clients reach this node. */
  readonly address: string
  /** The address at which the test harness reaches this node. */
  readonly harnessAddress: string
}

export class Topology {
  readonly namespaces: ReadonlyMap<string, NodeNamespace>
  /** The clients' address, as the nodes see it. */
  readonly clientAddress: string
  readonly #hub: string
  /** The name of the host's end of its veth pair. The name is short, since interface names are limited. */
  readonly #machineEnd = `mq${randomBytes(5).toString('hex')}`

  /**
   * Removes the leftovers of earlier runs, then creates the namespaces and their links. If a step fails, removes them
   * again and rejects.
   */
  static async create(ids: readonly string[]): Promise<Topology> {
    await sweep()
    const topology = new Topology(ids, newPrefix(), await freeSubnet())
    try {
      await topology.#create()
    } catch (error) {
      topology.remove()
      throw error
    }
    return topology
  }

  private constructor(ids: readonly string[], prefix: string, subnet: string) {
    this.#hub = nameOf(prefix, 'hub')
    this.clientAddress = `${subnet}.${MACHINE}`
    const namespaces = ids.map((id, i): NodeNamespace => {
      const [address, harnessAddress] = [`${subnet}.${1 + i}`, `${subnet}.${HARNESS + 1 + i}`]
      return { id, name: nameOf(prefix, id), address, harnessAddress }
    })
    this.namespaces = new Map(namespaces.map((namespace) => [namespace.id, namespace]))
  }

  /** Removes the namespaces and their links synchronously. A namespace lasts until the last process in it has ended. */
  remove(): void {
    const names = [this.#hub, ...[...this.namespaces.values()].map(({ name }) => name)]
    // Deleting one end of a veth pair deletes the other end. Deleting a namespace also deletes its veth pairs, but
    // asynchronously.
    const lines = [`link delete dev ${this.#machineEnd}`, ...names.map((name) => `netns delete ${name}`)]
    runToolSync(['ip', '-force', '-batch', '-'], text(lines))
  }

  async #create(): Promise<void> {
    const namespaces = [...this.namespaces.values()]
    await runTool(
      ['ip', '-batch', '-'],
      text([
        `netns add ${this.#hub}`,
        ...namespaces.map(({ name }) => `netns add ${name}`),
        ...namespaces.map(
          ({ id, name }) => `link add name eth0 netns ${name} type veth peer name ${id} netns ${this.#hub}`,
        ),
        `link add name ${this.#machineEnd} type veth peer name machine netns ${this.#hub}`,
        ...enabled(this.#machineEnd, [this.clientAddress]),
      ]),
    )
    const ports = ['machine', ...namespaces.map(({ id }) => id)]
    await runTool(
      [...inside(this.#hub), 'ip', '-batch', '-'],
      text([
        'link add name bridge type bridge',
        'link set dev bridge up',
        ...ports.map((port) => `link set dev ${port} master bridge up`),
      ]),
    )
    for (const { name, address, harnessAddress } of namespaces) {
      const lines = ['link set dev lo up', ...enabled('eth0', [address, harnessAddress])]
      await runTool([...inside(name), 'ip', '-batch', '-'], text(lines))
    }
  }
}

/**
 * A node dials from the first of the addresses. `gso_max_segs 1` keeps packets at their size on the wire, as a limit in
 * bytes per second needs it.
 */
function enabled(device: string, addresses: readonly string[]): string[] {
  const added = addresses.map((address) => `addr add ${address}/24 dev ${device}`)
  return [...added, `link set dev ${device} gso_max_segs 1 up`]
}

/** The first three numbers of a private address range for which this machine has no route yet. */
async function freeSubnet(): Promise<string> {
  for (let tries = 0; tries < TRIES; tries++) {
    const subnet = `10.${randomInt(256)}.${randomInt(256)}`
    const found = await runTool(['ip', '-4', '-json', 'route', 'show', 'match', `${subnet}.0/24`])
    const routes = JSON.parse(found || '[]') as readonly { readonly dst: string }[]
    if (routes.every(({ dst }) => dst === 'default')) return subnet
  }
  throw new Error(`found no free address range in 10.0.0.0/8 in ${TRIES} tries`)
}

function text(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join('')
}
