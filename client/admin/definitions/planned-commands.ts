/** Tells which commands of an import carry out its plan. The others would only repeat what the cluster has. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { VALUE_STORE } from '../../../wire/model/names.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { prefixOf, ROOT_HOST } from '../../../wire/model/virtual-host.ts'
import type { ClusterDefinitions, DefinitionChange, DefinitionKind } from './definitions.ts'

/** Returns a filter for the commands that create or change something. Removals come from the plan, and need none. */
export function isPlannedBy(
  changes: readonly DefinitionChange[],
  { definitions, lists, defaults }: ClusterDefinitions,
): (command: ControlCommand) => boolean {
  const planned = new Set<string>()
  const idOf = (kind: DefinitionKind, ...parts: unknown[]) => JSON.stringify([kind, ...parts])
  for (const { action, kind, name, fields } of changes) {
    if (action !== 'create' && action !== 'change') continue
    const {
      pattern,
      exchange = TOPICS_EXCHANGE,
      key = pattern,
    } = Object.fromEntries(fields.map((each) => [each.field, each.new]))
    planned.add(idOf(kind, name))
    // The change of a binding's arguments does not name its exchange, so it stands for all bindings of its target.
    if (kind.endsWith('binding'))
      planned.add(key === undefined ? idOf(kind, name, 'all') : idOf(kind, name, exchange, key))
  }
  const has = (kind: DefinitionKind, ...parts: unknown[]) => planned.has(idOf(kind, ...parts))
  const changesOverrides = changes.some(({ kind }) => kind === 'override')
  const { exchanges = [], limits = {} } = definitions
  const known = new Set(exchanges.map(({ exchange }) => exchange))
  // A plan shows a suspended binding as present, but its command may resume it.
  const suspended = new Set(exchanges.flatMap((each) => each.suspended?.map(({ queue }) => queue) ?? []))
  /** A declaration makes a list permanent, and the defaults of another protocol chosen settings. No plan shows that. */
  const isQueuePlanned = (queue: string, protocol: string = Protocol.sdk) =>
    has('queue', queue) || lists.has(queue) || (defaults.get(queue)?.protocol ?? protocol) !== protocol

  return (command) => {
    switch (command.type) {
      case 'configureQueue':
        return isQueuePlanned(command.queue, command.defaults?.protocol)
      case 'declareGroup':
        return isQueuePlanned(command.queue)
      case 'declareStream': {
        const { stream } = command
        const hasDefaults = (defaults.get(stream)?.protocol ?? Protocol.sdk) !== Protocol.sdk
        return has('stream', stream) || has('binding', stream) || hasDefaults || stream === VALUE_STORE
      }
      case 'declareExchange':
      case 'configureExchange':
        return has('exchange', command.exchange) || !known.has(command.exchange)
      case 'bind':
        return has('binding', command.queue, TOPICS_EXCHANGE, command.pattern)
      case 'bindExchange': {
        const { queue, toExchange, exchange, key } = command
        const [kind, name] =
          queue === undefined ? (['exchange binding', toExchange] as const) : (['binding', queue] as const)
        return has(kind, name, exchange, key) || has(kind, name, 'all') || suspended.has(queue)
      }
      case 'overrideSettings':
        // The order in which overrides are set decides which one wins, so they are set all or none.
        return changesOverrides
      case 'setPolicy': {
        const { policy, virtualHost = ROOT_HOST, operator } = command
        const name = virtualHost === ROOT_HOST ? policy : `${prefixOf(virtualHost)}.${policy}`
        return has(operator ? 'operator policy' : 'policy', name)
      }
      case 'addVirtualHost':
        return has('virtual host', command.virtualHost)
      case 'setSchedule':
        return has('schedule', command.schedule)
      case 'setUser':
        return has('user', command.user) || has('trust rule', command.user)
      case 'setLimit':
        return limits[command.limit] !== command.value
      case 'setResidentPrefixes':
        return has('limit', 'residentPrefixes') || definitions.residentPrefixes === undefined
      case 'protect':
        return has('protection', command.pattern)
      default:
        return true
    }
  }
}
