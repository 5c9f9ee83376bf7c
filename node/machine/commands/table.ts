/**
 * The commands of clients, each with its handler and the machine version that introduced it. A command of
 * wire/frames/control.ts that is missing here does not compile.
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { Value } from '../entry/msgpack-reader.ts'
import { closeSession } from '../lifecycle/sessions.ts'
import { protocolCommands } from '../protocols.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Session } from '../state/state.ts'
import { cancel, consume, limitChannel, receive } from './consumers.ts'
import { bindExchange, configureExchange, declareExchange, deleteExchange, unbindExchange } from './exchanges.ts'
import { declareGroup, seekGroup } from './groups.ts'
import { setLimit } from './limits.ts'
import { promoteMessages, redriveMessages, removeMessages } from './messages.ts'
import { overrideSettings } from './overrides.ts'
import { removePolicy, setPolicy, withPolicies } from './policies.ts'
import {
  addBinding,
  configureQueue,
  countMessages,
  declareQueue,
  dropMessages,
  pause,
  removeBinding,
  removeQueue,
  resume,
} from './queues.ts'
import { move, redrive, stopRedrive } from './redrive.ts'
import { listen, unlisten } from './responders.ts'
import type { Command } from './result.ts'
import { removeSchedule, runSchedule, setSchedule } from './schedules.ts'
import { acceptObjectLoss, setBucket } from './streams/bucket.ts'
import { addStreamReader, removeStreamReader } from './streams/readers.ts'
import {
  addStreamBinding,
  configureStream,
  declareStream,
  deleteStream,
  growStream,
  removeStreamBinding,
  setRetention,
  trimStream,
} from './streams/streams.ts'
import { removeUser, setUser } from './users.ts'
import { addVirtualHost, removeVirtualHost } from './virtual-hosts.ts'

interface CommandRow {
  readonly apply: Command
  /** Runs after the command's outcome is sent. `closeSession` needs it, since a closed session gets no outcome. */
  readonly afterwards?: (context: ApplyContext, session: Session) => void
  /** The machine version that introduced the command. Undefined stands for the first version. */
  readonly machineVersion?: number
}

const commands: Readonly<Record<ControlCommand['type'], CommandRow>> = {
  declareQueue: { apply: withPolicies('queue', declareQueue) },
  configureQueue: { apply: withPolicies('queue', configureQueue), machineVersion: 4 },
  overrideSettings: { apply: overrideSettings, machineVersion: 4 },
  deleteQueue: { apply: removeQueue },
  purgeQueue: { apply: dropMessages, machineVersion: 4 },
  countQueue: { apply: countMessages, machineVersion: 4 },
  pauseQueue: { apply: pause, machineVersion: 4 },
  resumeQueue: { apply: resume, machineVersion: 4 },
  redrive: { apply: redrive, machineVersion: 4 },
  move: { apply: move, machineVersion: 4 },
  endRedrive: { apply: stopRedrive, machineVersion: 4 },
  removeMessages: { apply: removeMessages, machineVersion: 5 },
  promoteMessages: { apply: promoteMessages, machineVersion: 5 },
  redriveMessages: { apply: redriveMessages, machineVersion: 5 },
  setSchedule: { apply: setSchedule, machineVersion: 5 },
  removeSchedule: { apply: removeSchedule, machineVersion: 5 },
  runSchedule: { apply: runSchedule, machineVersion: 5 },
  declareStream: { apply: withPolicies('stream', declareStream), machineVersion: 5 },
  setRetention: { apply: setRetention, machineVersion: 5 },
  bindStream: { apply: addStreamBinding, machineVersion: 5 },
  unbindStream: { apply: removeStreamBinding, machineVersion: 5 },
  deleteStream: { apply: deleteStream, machineVersion: 5 },
  configureStream: { apply: withPolicies('stream', configureStream), machineVersion: 5 },
  growStream: { apply: growStream, machineVersion: 5 },
  addStreamReader: { apply: addStreamReader, machineVersion: 6 },
  removeStreamReader: { apply: removeStreamReader, machineVersion: 6 },
  trimStream: { apply: trimStream, machineVersion: 5 },
  declareGroup: { apply: withPolicies('queue', declareGroup), machineVersion: 5 },
  seekGroup: { apply: seekGroup, machineVersion: 5 },
  bind: { apply: addBinding },
  unbind: { apply: removeBinding },
  declareExchange: { apply: withPolicies('exchange', declareExchange), machineVersion: 4 },
  configureExchange: { apply: withPolicies('exchange', configureExchange), machineVersion: 5 },
  deleteExchange: { apply: deleteExchange, machineVersion: 4 },
  bindExchange: { apply: bindExchange, machineVersion: 4 },
  unbindExchange: { apply: unbindExchange, machineVersion: 4 },
  addVirtualHost: { apply: addVirtualHost, machineVersion: 5 },
  removeVirtualHost: { apply: removeVirtualHost, machineVersion: 5 },
  setPolicy: { apply: setPolicy, machineVersion: 6 },
  removePolicy: { apply: removePolicy, machineVersion: 6 },
  consume: { apply: consume },
  limitChannel: { apply: limitChannel, machineVersion: 4 },
  receive: { apply: receive },
  reportPositions: {
    apply(_context, session) {
      session.reportsPositions = true
      return undefined
    },
    machineVersion: 5,
  },
  cancel: { apply: cancel },
  listen: { apply: listen },
  unlisten: { apply: unlisten },
  setUser: { apply: setUser, machineVersion: 4 },
  removeUser: { apply: removeUser, machineVersion: 4 },
  setLimit: { apply: setLimit, machineVersion: 6 },
  setBucket: { apply: setBucket, machineVersion: 6 },
  acceptObjectLoss: { apply: acceptObjectLoss, machineVersion: 6 },
  ...protocolCommands,
  closeSession: {
    apply: () => undefined,
    afterwards: (context, session) => void closeSession(context, session, 'closed'),
  },
}

export const commandTypes: readonly string[] = Object.keys(commands)

/** Looks up the command with this type. Returns undefined if the current machine version has no such command. */
export function commandOf({ state }: ApplyContext, type: Value): CommandRow | undefined {
  if (typeof type !== 'string' || !Object.hasOwn(commands, type)) return undefined
  const command = commands[type as ControlCommand['type']]
  return (command.machineVersion ?? FIRST_MACHINE_VERSION) <= state.machineVersion ? command : undefined
}
