/** The ports of the cluster that `meshmq dev` starts. All are looked at before the first node starts. */
import { createServer } from 'node:net'
import { MeshError } from '../../../wire/errors.ts'
import { printNote } from '../io/output.ts'

export const DEFAULT_PORT = 7101
const DEFAULT_AMQP_PORT = 5672

export interface DevPorts {
  readonly port: number
  /** Undefined: the usual one, if the cluster itself has its usual ports. */
  readonly amqpPort?: number
  readonly nodes: number
}

/** Throws MeshError Precondition if a port of the cluster cannot be used. */
export async function refuseUsedPorts({ port, nodes }: DevPorts): Promise<void> {
  const problem = await findProblem(port, nodes)
  if (problem !== undefined) throw new MeshError('Precondition', `${problem}: choose others with --port`)
}

/**
 * Returns the first port for AMQP, one for each node. A cluster on its usual ports has the usual ones of AMQP as well, if
 * no RabbitMQ runs there.
 */
export async function chooseAmqpPort({ port, amqpPort, nodes }: DevPorts): Promise<number | undefined> {
  if (amqpPort === undefined && port !== DEFAULT_PORT) return undefined
  const first = amqpPort ?? DEFAULT_AMQP_PORT
  const problem = await findProblem(first, nodes)
  if (problem === undefined) return first
  const advice = 'choose others with --amqp-port'
  if (amqpPort !== undefined) throw new MeshError('Precondition', `${problem}: ${advice}`)
  printNote(`no AMQP, because ${problem}: ${advice}`)
  return undefined
}

async function findProblem(first: number, count: number): Promise<string | undefined> {
  for (let port = first; port < first + count; port++) {
    const problem = await problemOf(port)
    if (problem !== undefined) return `port ${port} ${problem}`
  }
  return undefined
}

async function problemOf(port: number): Promise<string | undefined> {
  const probe = createServer()
  const problem = await new Promise<string | undefined>((resolve) => {
    probe.once('error', ({ code }: NodeJS.ErrnoException) => {
      resolve(code === 'EADDRINUSE' ? 'is in use' : `cannot be listened on (${code})`)
    })
    probe.listen(port, '127.0.0.1', () => resolve(undefined))
  })
  if (problem === undefined) await new Promise((resolve) => probe.close(resolve))
  return problem
}
