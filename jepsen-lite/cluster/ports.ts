/**
 * Ports on loopback for nodes and proxies. They are below the ephemeral range (Linux: from 32768 on). While a node is
 * down, an outgoing connection could take a port of that range, even a connection to that node.
 *
 * While a node is down, other runs on this machine could take its port too. To prevent that, each run keeps a UDP
 * socket open on each of its ports.
 */

import { randomInt } from 'node:crypto'
import { createSocket, type Socket } from 'node:dgram'
import { createServer } from 'node:net'

const HOST = '127.0.0.1'
const PORTS_FROM = 12_000
const PORTS_BELOW = 32_000

/** The number of tries per port before the search gives up. */
const TRIES = 50

const PORT_MAX = 65_535

/** The ports that the user has chosen cannot be used. */
export class PortError extends Error {
  override readonly name = 'PortError'
}

export interface ClaimedPorts {
  readonly ports: readonly number[]
  /** Releases the ports, so that other runs can claim them. */
  release(): void
}

/**
 * Claims `count` free ports: from `basePort` upwards if it is given, otherwise random ones. The choice does not depend
 * on the seed, since two runs with one seed may go on at the same time. Rejects if there are not enough free ports.
 */
export async function claimPorts(count: number, basePort?: number): Promise<ClaimedPorts> {
  const claims = new Map<number, Socket>()
  const release = () => {
    for (const claim of claims.values()) claim.close()
    claims.clear()
  }
  try {
    if (basePort === undefined) await claimAny(count, claims)
    else await claimFrom(basePort, count, claims)
    return { ports: [...claims.keys()], release }
  } catch (error) {
    release()
    throw error
  }
}

async function claimAny(count: number, claims: Map<number, Socket>): Promise<void> {
  for (let tries = 0; claims.size < count; tries++) {
    if (tries === count * TRIES)
      throw new Error(`did not find ${count} free ports between ${PORTS_FROM} and ${PORTS_BELOW}`)
    const port = randomInt(PORTS_FROM, PORTS_BELOW)
    const claim = await claimOf(port)
    if (claim !== undefined) claims.set(port, claim)
  }
}

async function claimFrom(basePort: number, count: number, claims: Map<number, Socket>): Promise<void> {
  const needed = `the run needs the ports ${basePort} to ${basePort + count - 1}`
  if (basePort + count - 1 > PORT_MAX) throw new PortError(`${needed}, but the highest is ${PORT_MAX}`)
  for (let port = basePort; port < basePort + count; port++) {
    const claim = await claimOf(port)
    if (claim === undefined) throw new PortError(`port ${port} is in use or not permitted: ${needed}`)
    claims.set(port, claim)
  }
}

/** Undefined if the port is in use, or another run has claimed it. */
async function claimOf(port: number): Promise<Socket | undefined> {
  const claim = createSocket('udp4').unref()
  const isClaimed = await new Promise<boolean>((resolve) => {
    claim.once('error', () => resolve(false))
    claim.bind({ port, address: HOST }, () => resolve(true))
  })
  if (isClaimed && (await isFree(port))) return claim
  claim.close()
  return undefined
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer()
    probe.once('error', () => resolve(false))
    probe.listen(port, HOST, () => probe.close(() => resolve(true)))
  })
}
