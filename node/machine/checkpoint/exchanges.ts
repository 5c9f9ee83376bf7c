/**
 * The virtual hosts, the exchanges and their bindings in a checkpoint. Built-in exchanges have no row, so clusters that
 * use no exchange have none of these sections.
 */
import { exchangeKinds } from '../../../wire/model/exchange.ts'
import { AbsentQueue, Exchange } from '../state/exchanges.ts'
import { countedBytesOf } from '../state/protocol-settings.ts'
import { Queue, type QueueBinding, type State } from '../state/state.ts'
import type { CaptureSteps, Capturing } from './capture-steps.ts'
import { CheckpointFormatError, type ChunkReader, Section } from './format.ts'
import { type Rows, TableRows } from './rows.ts'
import { readSettings, settingsText } from './settings.ts'

/** Returns the rows in the order of their sections. */
export function* captureExchanges({ exchanges }: State, steps: CaptureSteps): Capturing<Rows[]> {
  const hosts = new TableRows(Section.virtualHosts, 0, 0, 1)
  for (const prefix of exchanges.virtualHosts) {
    hosts.row()
    hosts.text(prefix)
  }
  const options = new TableRows(Section.exchangeOptions, 2, 0, 3)
  const all = new TableRows(Section.exchanges, 4, exchanges.size, 2)
  // Checkpoints store the index in `exchangeKinds`, so new kinds go to the end.
  const bindings = new TableRows(Section.exchangeBindings, 1, exchanges.bindings, 4)
  const suspended = new TableRows(Section.suspendedBindings, 0, 0, 4)
  // A restore adds the built-in exchanges first. Taking them first here too gives a restored state the same rows.
  for (const exchange of [...exchanges].sort((a, b) => Number(b.isBuiltIn) - Number(a.isBuiltIn))) {
    if (exchange.hashHeader !== '' || exchange.delayed || exchange.deduplicates || exchange.protocol !== undefined) {
      options.row()
      options.text(exchange.name)
      options.text(exchange.hashHeader)
      const { protocol } = exchange
      options.text(() => settingsText(protocol === undefined ? {} : { protocol }))
      options.put(Number(exchange.delayed))
      options.put(Number(exchange.deduplicates))
    }
    if (!exchange.isBuiltIn) {
      all.row()
      all.text(exchange.name)
      all.text(exchange.alternate)
      all.put(exchangeKinds.indexOf(exchange.kind))
      for (const flag of ['durable', 'autoDelete', 'internal'] as const) all.put(Number(exchange[flag]))
    }
    yield* steps.each(exchange.bindings, ({ to, key, arguments: values }) => {
      if (to instanceof AbsentQueue) {
        suspended.row()
        for (const text of [exchange.name, to.name, key, values]) suspended.text(text)
        return
      }
      // A queue is stored by its id, an exchange by its name, and a stream by both.
      bindings.row()
      for (const text of [exchange.name, to instanceof Queue ? '' : to.name, key, values]) bindings.text(text)
      bindings.put(to instanceof Exchange ? 0 : to.id)
    })
  }
  return [hosts, all, options, bindings, suspended]
}

export function restoreVirtualHost({ exchanges }: State, from: ChunkReader): void {
  const prefix = from.text()
  if (exchanges.virtualHosts.has(prefix)) throw new CheckpointFormatError(`the virtual host '${prefix}' is there twice`)
  exchanges.addVirtualHost(prefix)
}

export function restoreExchangeOptions({ exchanges }: State, from: ChunkReader): void {
  const [name, hashHeader] = [from.text(), from.text()]
  const { protocol } = readSettings(from.text())
  const [delayed, deduplicates] = [from.flag(), from.flag()]
  const plain = exchanges.get(name)
  if (plain === undefined || plain.isBuiltIn) throw new CheckpointFormatError(`there is no declared exchange '${name}'`)
  exchanges.replace(new Exchange(name, { ...plain, hashHeader, delayed, deduplicates }))
  exchanges.setProtocol(exchanges.get(name)!, protocol, countedBytesOf(protocol))
}

export function restoreExchange({ exchanges }: State, from: ChunkReader): void {
  const name = from.text()
  const alternate = from.text()
  const kind = exchangeKinds[from.integer()]
  const [durable, autoDelete, internal] = [from.flag(), from.flag(), from.flag()]
  if (kind === undefined) throw new CheckpointFormatError(`the exchange '${name}' is of no known kind`)
  if (exchanges.get(name) !== undefined) throw new CheckpointFormatError(`the exchange '${name}' is there twice`)
  exchanges.add(new Exchange(name, { kind, durable, autoDelete, internal, alternate }))
}

export function restoreBinding(
  { exchanges, streams }: State,
  queues: ReadonlyMap<number, Queue>,
  from: ChunkReader,
): void {
  const [source, target, key, values] = [from.text(), from.text(), from.text(), from.text()]
  const id = from.integer()
  const to = id === 0 ? exchanges.get(target) : target === '' ? queues.get(id) : streams.get(target)
  addBinding(exchanges, source, to, key, values)
}

export function restoreSuspendedBinding({ exchanges }: State, from: ChunkReader): void {
  const [source, queue, key, values] = [from.text(), from.text(), from.text(), from.text()]
  addBinding(exchanges, source, exchanges.absentQueue(queue), key, values)
}

function addBinding(
  exchanges: State['exchanges'],
  source: string,
  to: QueueBinding['to'] | undefined,
  key: string,
  values: string,
): void {
  const exchange = exchanges.get(source)
  if (exchange === undefined || to === undefined) {
    throw new CheckpointFormatError(`a binding of the exchange '${source}' leads from or to nothing`)
  }
  const binding = { from: exchange, to, key, arguments: values }
  if (exchanges.has(binding)) throw new CheckpointFormatError(`a binding of the exchange '${source}' is there twice`)
  exchanges.bind(binding)
}
