/**
 * The commands of clients, with one row for each. If a command of wire/frames/control.ts has no row, or its row lacks a
 * permission or another rule, this file does not compile.
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { Value } from '../entry/msgpack-reader.ts'
import { resumeFlow } from '../flows/resume.ts'
import { protocolCommands } from '../protocols.ts'
import type { State } from '../state/state.ts'
import * as audit from './audit.ts'
import { recordBackup } from './backups.ts'
import { cancel, consume, limitChannel, receive, reportPositions } from './consumers.ts'
import { bindExchange, configureExchange, declareExchange, deleteExchange, unbindExchange } from './exchanges.ts'
import { declareGroup, seekGroup } from './groups.ts'
import { setLimit } from './limits.ts'
import * as passes from './memory-alarm.ts'
import { promoteMessages, redriveMessages, removeMessages } from './messages.ts'
import { overrideSettings } from './overrides.ts'
import * as needs from './permissions.ts'
import { removePolicy, setPolicy, withPolicies } from './policies.ts'
import { protect, unprotect } from './protection.ts'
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
import type { AuditRule, CommandRow } from './result.ts'
import { pauseSchedule, removeSchedule, resumeSchedule, runSchedule, setSchedule } from './schedules.ts'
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

const declare = {
  queue: withPolicies('queue', declareQueue),
  group: withPolicies('queue', declareGroup),
  stream: withPolicies('stream', declareStream),
  exchange: withPolicies('exchange', declareExchange),
}
const configure = {
  queue: withPolicies('queue', configureQueue),
  stream: withPolicies('stream', configureStream),
  exchange: withPolicies('exchange', configureExchange),
}

/** The columns: machine version, handler, permission, audit log, memory alarm, and whether a dry run accepts it. */
const commands: Readonly<Record<ControlCommand['type'], CommandRow>> = {
  declareQueue: [3, declare.queue, needs.declareQueue, audit.ifForbidden('queue'), passes.queueDeclaration],
  configureQueue: [4, configure.queue, needs.queueSettings, audit.queueSettings, passes.queueDeclaration, 'dryRun'],
  overrideSettings: [4, overrideSettings, needs.override, audit.always('queues'), passes.always, 'dryRun'],
  deleteQueue: [3, removeQueue, needs.deleteQueue, audit.queueChange, passes.always, 'dryRun'],
  purgeQueue: [4, dropMessages, needs.purgeQueue, audit.queueChange, passes.always],
  countQueue: [4, countMessages, needs.seeQueue, audit.ifForbidden('queue'), passes.always],
  pauseQueue: [4, pause, needs.manageQueue, audit.queueChange, passes.always],
  resumeQueue: [4, resume, needs.manageQueue, audit.queueChange, passes.always],
  bind: [3, addBinding, needs.bind, audit.bind('queue'), passes.binding, 'dryRun'],
  unbind: [3, removeBinding, needs.unbind, audit.unbind, passes.always],

  redrive: [4, redrive, needs.redrive, audit.queueChange, passes.always],
  move: [4, move, needs.move, audit.queueChange, passes.always],
  endRedrive: [4, stopRedrive, needs.endRedrive, audit.queueChange, passes.always],
  removeMessages: [5, removeMessages, needs.changeMessages, audit.queueChange, passes.always],
  promoteMessages: [5, promoteMessages, needs.changeMessages, audit.queueChange, passes.always],
  redriveMessages: [5, redriveMessages, needs.redriveMessages, audit.queueChange, passes.always],
  resumeFlow: [7, resumeFlow, needs.readQueue, audit.queueChange, passes.always],

  setSchedule: [5, setSchedule, needs.checkedByHandler, audit.schedule, passes.knownSchedule, 'dryRun'],
  removeSchedule: [5, removeSchedule, needs.checkedByHandler, audit.schedule, passes.always, 'dryRun'],
  pauseSchedule: [10, pauseSchedule, needs.checkedByHandler, audit.schedule, passes.always],
  resumeSchedule: [10, resumeSchedule, needs.checkedByHandler, audit.schedule, passes.always],
  runSchedule: [5, runSchedule, needs.checkedByHandler, audit.always('schedule'), passes.never],

  declareStream: [5, declare.stream, needs.declareStream, audit.streamGrowth, passes.ifUnchanged, 'dryRun'],
  configureStream: [5, configure.stream, needs.manageStream, audit.streamSettings, passes.always],
  setRetention: [5, setRetention, needs.manageStream, audit.always('stream'), passes.always],
  growStream: [5, growStream, needs.manageStream, audit.streamGrowth, passes.never],
  trimStream: [5, trimStream, needs.manageStream, audit.always('stream'), passes.always],
  deleteStream: [5, deleteStream, needs.deleteStream, audit.always('stream'), passes.always, 'dryRun'],
  bindStream: [5, addStreamBinding, needs.bindStream, audit.bind('stream'), passes.ifUnchanged],
  unbindStream: [5, removeStreamBinding, needs.unbindStream, audit.unbindStream, passes.always],
  addStreamReader: [6, addStreamReader, needs.readStream, audit.never, passes.always],
  removeStreamReader: [6, removeStreamReader, needs.anyone, audit.never, passes.always],
  declareGroup: [5, declare.group, needs.declareGroup, audit.ifForbidden('queue'), passes.groupDeclaration, 'dryRun'],
  seekGroup: [5, seekGroup, needs.seekGroup, audit.seek, passes.always],

  declareExchange: [
    4,
    declare.exchange,
    needs.declareExchange,
    audit.ifForbidden('exchange'),
    passes.exchangeDeclaration,
    'dryRun',
  ],
  configureExchange: [
    5,
    configure.exchange,
    needs.configureExchange,
    audit.always('exchange'),
    passes.always,
    'dryRun',
  ],
  deleteExchange: [4, deleteExchange, needs.deleteExchange, audit.always('exchange'), passes.always, 'dryRun'],
  bindExchange: [4, bindExchange, needs.bindExchange, audit.bindExchange, passes.binding, 'dryRun'],
  unbindExchange: [4, unbindExchange, needs.unbindExchange, audit.unbindExchange, passes.always, 'dryRun'],

  consume: [3, consume, needs.readQueue, audit.ifForbidden('queue'), passes.withinReserve],
  receive: [3, receive, needs.readQueue, audit.ifForbidden('queue'), passes.withinReserve],
  cancel: [3, cancel, needs.anyone, audit.never, passes.always],
  limitChannel: [4, limitChannel, needs.anyone, audit.never, passes.always],
  reportPositions: [5, reportPositions, needs.anyone, audit.never, passes.always],
  listen: [3, listen, needs.respond, audit.ifForbidden('pattern'), passes.unlessCritical],
  unlisten: [3, unlisten, needs.anyone, audit.never, passes.always],
  // apply/control.ts closes the session after it has sent the outcome, since a closed session gets none.
  closeSession: [3, () => undefined, needs.anyone, audit.never, passes.always],

  addVirtualHost: [5, addVirtualHost, needs.admin, audit.always('virtualHost'), passes.never, 'dryRun'],
  removeVirtualHost: [5, removeVirtualHost, needs.admin, audit.always('virtualHost'), passes.always],
  setPolicy: [6, setPolicy, needs.policy, audit.policy, passes.policy, 'dryRun'],
  removePolicy: [6, removePolicy, needs.policy, audit.policy, passes.always, 'dryRun'],
  setUser: [4, setUser, needs.setUser, audit.user, passes.user, 'dryRun'],
  removeUser: [4, removeUser, needs.admin, audit.always('user'), passes.always, 'dryRun'],
  setLimit: [6, setLimit, needs.admin, audit.limit, passes.always, 'dryRun'],
  protect: [9, protect, needs.admin, audit.always('pattern'), passes.always, 'dryRun'],
  unprotect: [9, unprotect, needs.admin, audit.always('pattern'), passes.always],
  recordBackup: [9, recordBackup, needs.admin, audit.always('type'), passes.always],
  setBucket: [6, setBucket, needs.admin, audit.always('url'), passes.always],
  acceptObjectLoss: [6, acceptObjectLoss, needs.admin, audit.always('key'), passes.always],

  ...protocolCommands,
}

const byType = new Map(
  Object.entries(commands).map(([type, [machineVersion, apply, permission, audit, passesAlarm, dryRun]]) => [
    type as Value,
    { machineVersion, apply, permission, audit, passesAlarm, dryRun },
  ]),
)

export const commandTypes: readonly string[] = Object.keys(commands)

export function commandOf(state: State, type: Value): ReturnType<typeof byType.get> {
  const command = byType.get(type)
  return command !== undefined && command.machineVersion <= state.machineVersion ? command : undefined
}

/** Returns the command's audit rule, which applies even if the current machine version lacks the command. */
export function auditRuleOf(type: Value): AuditRule {
  return byType.get(type)?.audit ?? audit.never
}
