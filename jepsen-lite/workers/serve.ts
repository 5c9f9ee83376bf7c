/**
 * Runs the clients of several slots in this process, as the runner commands. Workers and hosts share this code.
 *
 * No error is swallowed. An error that a workload lets through is a defect: it is reported to the runner, and ends the
 * process.
 */
import process, { hrtime } from 'node:process'
import { pathToFileURL } from 'node:url'
import type { Json } from '../history.ts'
import type { ClientContext, Workload, WorkloadClient } from '../workload.ts'
import { clientLogger } from './client-logger.ts'
import { completionOf } from './completion.ts'
import type { FromWorker, ToWorker } from './protocol.ts'
import { beginningAt } from './server-order.ts'

/** The node in this process, if there is one, and the workloads that this process has loaded itself. */
export interface Hosted {
  readonly node: NonNullable<ClientContext['node']>
  readonly workloads: readonly Workload[]
}

type Begin = Extract<ToWorker, { type: 'begin' }>

/** Resolves when the message is in the pipe. From then on a kill of this process cannot lose it. */
function send(message: FromWorker): Promise<void> {
  return new Promise((resolve, reject) => {
    process.send?.(message, undefined, undefined, (error) => (error === null ? resolve() : reject(error)))
  })
}

class WorkerClients {
  readonly #begin: Begin
  readonly #workload: Workload
  readonly #node: ClientContext['node']
  readonly #clients = new Map<number, WorkloadClient>()

  private constructor(begin: Begin, workload: Workload, node: ClientContext['node']) {
    this.#node = node
    this.#begin = begin
    this.#workload = workload
  }

  static async load(begin: Begin, hosted: Hosted | undefined): Promise<WorkerClients> {
    const module = hosted ?? ((await import(pathToFileURL(begin.module).href)) as Pick<Hosted, 'workloads'>)
    const workload = module.workloads.find(({ name }) => name === begin.workload)
    if (workload === undefined) throw new Error(`${begin.module} has no workload ${begin.workload}`)
    return new WorkerClients(begin, workload, hosted?.node)
  }

  async open(process: number, slot: number): Promise<void> {
    const { concurrency, adapterUrls = {} } = this.#begin
    const emit = (name: string, f: string, value: Json) =>
      send({ type: 'emitted', name, f, value, at: Number(hrtime.bigint()) })
    const logger = clientLogger((f, value) => void emit(`${process} client`, f, value))
    // Each client begins with another server, so that together they reach all nodes.
    const connectOptions = { ...beginningAt(process, this.#begin.connectOptions), logger }
    try {
      const context = { connectOptions, node: this.#node, adapterUrls, concurrency, slot, process, emit }
      const client = await this.#workload.open(context)
      this.#clients.set(process, client)
    } catch (error) {
      // During faults there may be no node to connect to. The runner tries again.
      return send({ type: 'opened', process, error: completionOf(error).error ?? 'unknown' })
    }
    return send({ type: 'opened', process })
  }

  async invoke({ process, operation }: Extract<ToWorker, { type: 'invoke' }>): Promise<void> {
    const client = this.#clients.get(process)
    if (client === undefined) throw new Error(`process ${process} is not open`)
    return send({ type: 'completed', process, completion: await client.invoke(operation) })
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
  }

  async close(process: number): Promise<void> {
    const client = this.#clients.get(process)
    this.#clients.delete(process)
    await client?.close()
    return send({ type: 'closed', process })
  }
}

/** Executes the runner's commands. Returns a function that ignores all further ones, and closes the clients. */
export function serveClients(hosted?: Hosted): () => Promise<void> {
  let clients: Promise<WorkerClients> | undefined
  const handle = async (message: ToWorker): Promise<void> => {
    switch (message.type) {
      case 'begin':
        clients = WorkerClients.load(message, hosted)
        await clients
        return send({ type: 'begun' })
      case 'open':
        return (await clients!).open(message.process, message.slot)
      case 'invoke':
        return (await clients!).invoke(message)
      case 'close':
        return (await clients!).close(message.process)
    }
  }
  const onMessage = (message: ToWorker) => void handle(message).catch(fail)
  process.on('uncaughtException', fail)
  process.on('unhandledRejection', fail)
  // The runner is gone, for whatever reason, so this process is no longer needed.
  process.on('disconnect', () => process.exit(0))
  process.on('SIGINT', () => {})
  process.on('message', onMessage)
  return async () => {
    process.off('message', onMessage)
    await (await clients)?.closeAll()
  }
}

async function fail(error: unknown): Promise<void> {
  const text = error instanceof Error ? (error.stack ?? error.message) : String(error)
  await send({ type: 'thrown', error: text }).catch(() => {})
  process.exit(1)
}
