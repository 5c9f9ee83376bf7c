/**
 * The commands of clients, each with its handler and the machine version that introduced it. A command of
 * wire/frames/control.ts that is missing here does not compile.
 */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { Value } from '../entry/msgpack-reader.ts'
import { closeSession } from '../lifecycle/sessions.ts'
import type { Step } from '../state/apply-context.ts'
import type { Session } from '../state/state.ts'
import { cancel, consume, limitChannel, receive } from './consumers.ts'
import { bindExchange, declareExchange, deleteExchange, unbindExchange } from './exchanges.ts'
import { overrideSettings } from './overrides.ts'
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
import { removeUser, setUser } from './users.ts'

interface CommandRow {
  readonly judge: Command
  /** Runs after the outcome is sent, because it ends the attachment. */
  readonly afterwards?: (step: Step, session: Session) => void
  /** Undefined: the first machine version. */
  readonly machineVersion?: number
}

const commands: Readonly<Record<ControlCommand['type'], CommandRow>> = {
  declareQueue: { judge: declareQueue },
  configureQueue: { judge: configureQueue, machineVersion: 4 },
  overrideSettings: { judge: overrideSettings, machineVersion: 4 },
  deleteQueue: { judge: removeQueue },
  purgeQueue: { judge: dropMessages, machineVersion: 4 },
  countQueue: { judge: countMessages, machineVersion: 4 },
  pauseQueue: { judge: pause, machineVersion: 4 },
  resumeQueue: { judge: resume, machineVersion: 4 },
  redrive: { judge: redrive, machineVersion: 4 },
  move: { judge: move, machineVersion: 4 },
  endRedrive: { judge: stopRedrive, machineVersion: 4 },
  bind: { judge: addBinding },
  unbind: { judge: removeBinding },
  declareExchange: { judge: declareExchange, machineVersion: 4 },
  deleteExchange: { judge: deleteExchange, machineVersion: 4 },
  bindExchange: { judge: bindExchange, machineVersion: 4 },
  unbindExchange: { judge: unbindExchange, machineVersion: 4 },
  consume: { judge: consume },
  limitChannel: { judge: limitChannel, machineVersion: 4 },
  receive: { judge: receive },
  cancel: { judge: cancel },
  listen: { judge: listen },
  unlisten: { judge: unlisten },
  setUser: { judge: setUser, machineVersion: 4 },
  removeUser: { judge: removeUser, machineVersion: 4 },
  closeSession: { judge: () => undefined, afterwards: (step, session) => void closeSession(step, session, 'closed') },
}

export const commandTypes: readonly string[] = Object.keys(commands)

/** Undefined if the type is not a command in the current machine version. */
export function commandOf({ state }: Step, type: Value): CommandRow | undefined {
  if (typeof type !== 'string' || !Object.hasOwn(commands, type)) return undefined
  const command = commands[type as ControlCommand['type']]
  return (command.machineVersion ?? FIRST_MACHINE_VERSION) <= state.machineVersion ? command : undefined
}
