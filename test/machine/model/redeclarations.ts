/** The declarations that a user of the reference model may send without the right `configure`. */
import { isDeepStrictEqual } from 'node:util'
import { LIMITS } from './defaults.ts'
import { exchangeNamed, NO_VALUES } from './exchanges.ts'
import { queueNameProblem } from './names.ts'
import { maySee } from './permissions.ts'
import type { ModelCommand, ModelQueue, ModelSession, ModelState } from './state.ts'
import { isStore } from './stream-keys.ts'
import { isRetention } from './streams.ts'

/** `compared`: the command runs, since it can only report a difference. `skipped`: it succeeds, and changes nothing. */
export function repetitionOf(model: ModelState, session: ModelSession, command: ModelCommand) {
  const sees = (name: string, kind?: 'stream') => !queueNameProblem(name) && maySee(model, session, name, kind)
  const shared = (name: string) => (sees(name) && !model.queueNamed(name)?.owner ? model.queueNamed(name) : undefined)
  const skipIf = (isThere: boolean | undefined) => (isThere ? 'skipped' : undefined)
  if (model.machineVersion < 6) return undefined
  switch (command.type) {
    case 'declareQueue':
      return skipIf(shared(command.queue)?.durable === (command.durable ?? true) && !command.exclusive)
    case 'configureQueue': {
      const queue = shared(command.queue)
      if (queue !== undefined && command.mustMatch) return 'compared'
      return skipIf(queue && command.ifProtocol === undefined && hasSettings(queue, command.settings))
    }
    case 'declareGroup': {
      const queue = shared(command.queue)
      if (queue?.group?.stream.name !== command.stream) return undefined
      const { match = queue.group.match, settings = {} } = command
      return skipIf(hasSettings(queue, settings) && isDeepStrictEqual(new Set(match), new Set(queue.group.match)))
    }
    case 'declareExchange':
      return sees(command.exchange) && exchangeNamed(model, command.exchange) ? 'compared' : undefined
    case 'bind':
      return skipIf(shared(command.queue)?.patterns.has(command.pattern))
    case 'bindStream':
      return skipIf(sees(command.stream, 'stream') && model.streamNamed(command.stream)?.patterns.has(command.pattern))
    case 'declareStream': {
      const stream = sees(command.stream, 'stream') ? model.streamNamed(command.stream) : undefined
      if (stream === undefined || command.ifAbsent) return skipIf(stream !== undefined)
      const {
        retention,
        partitions = 1,
        bind = [],
        maxKeys = 0,
        maxBytes = 0,
        segmentBytes = stream.segmentBytes,
      } = command
      const asksMore = [
        command.mustBeNew || !isRetention(retention),
        LIMITS.some((limit) => (retention[limit] ?? Infinity) > (stream.retention[limit] ?? Infinity)),
        partitions > stream.partitions.length || maxKeys > stream.maxKeys || maxBytes > stream.maxBytes,
        (command.latest ?? false) !== isStore(stream) || (command.keys && stream.maxKeys === 0),
        segmentBytes !== stream.segmentBytes || bind.some((pattern) => !stream.patterns.has(pattern)),
      ]
      return skipIf(!asksMore.some(Boolean))
    }
    case 'bindExchange': {
      const { exchange, queue, toExchange, key, arguments: values = NO_VALUES, ifArguments = values } = command
      const name = queue ?? toExchange ?? ''
      const target = queue === undefined ? undefined : (shared(queue) ?? model.streamNamed(queue))
      if (!sees(name) || ifArguments !== values || (queue !== undefined && target === undefined)) return undefined
      const way = { from: exchange, to: `${queue === undefined ? '*' : '#'}${name}`, key, values }
      const isOfTopics = exchange === 'amq.topic' && values === NO_VALUES && target?.patterns.has(key)
      return skipIf(isOfTopics || model.bindings.some((each) => isDeepStrictEqual(each, way)))
    }
    default:
      return undefined
  }
}

function hasSettings({ settings, durable }: ModelQueue, wanted: object): boolean {
  const present: Record<string, unknown> = { ...settings, durable, exclusive: false }
  return Object.entries(wanted).every(([name, value]) => isDeepStrictEqual(present[name], value ?? undefined))
}
