/** The queries with which operators inspect, back up and configure the cluster. */

import { MeshError } from '../../../../wire/errors.ts'
import type { ClusterStatus } from '../../../../wire/model/management/cluster-status.ts'
import { hasClaims } from '../../../../wire/model/permissions/principal.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { count, flag, readTask, sortedPaging, strict } from '../../query-fields.ts'
import { findProblems } from '../health/problems.ts'
import { pageSizeOf } from '../listings.ts'
import { anyone, needs } from '../permissions.ts'
import type { QueryTable } from './row.ts'

export const clusterQueries = {
  cluster: {
    // Anyone may send this query, because every client needs the machine version. `permissions.status` removes the
    // parts of the answer that the user may not see.
    permission: anyone,
    audit: 'none',
    answer: (_, { node, permissions }) => permissions.status(node.report.status() as ClusterStatus),
  },
  nodes: {
    permission: needs('observe'),
    audit: 'none',
    answer: (_, { node }) => node.members.resources(),
  },
  connections: {
    parse: { ...sortedPaging, throttled: flag },
    permission: needs('observe'),
    isCheckedOnce: true,
    audit: 'none',
    isSerial: true,
    answer: (query, { listings, node }) => listings.connections(query, node.members),
  },
  closeConnection: {
    permission: needs('manage'),
    audit: { subject: 'name', denials: 'all' },
    async answer({ name }, { session, node }, { audit }) {
      if (!/^\d{1,16}$/.test(name)) throw new MeshError('Validation', 'a session must be a whole number')
      // A client may not close its own connection this way, since the answer could never reach it.
      if (Number(name) === session.attachment.session)
        throw new MeshError('Precondition', `the session ${name} is that of this client: call close() instead`)
      try {
        await node.members.close(Number(name))
      } catch (error) {
        audit((error as MeshError).code)
        throw error
      }
      audit('done')
      return true as const
    },
  },
  problems: {
    parse: { max: count, stalledMs: count },
    permission: needs('observe'),
    audit: 'none',
    isSerial: true,
    async answer(query, { machine, listings, node, session, clock, wallNow }) {
      const mayRead = (name: string) => session.may('read', name)
      const topics = await node.members.topicsWithoutResponder()
      const found = await runInTimeSlices(clock, findProblems(machine, listings.progress, query, wallNow(), mayRead))
      return { ...found, topicsWithoutResponder: { total: topics.length, rows: topics.slice(0, pageSizeOf(query)) } }
    },
  },
  limits: {
    permission: needs('observe'),
    audit: 'none',
    answer: (_, { machine }) => machine.limits(),
  },
  protectedPatterns: {
    permission: needs('observe'),
    audit: 'none',
    answer: (_, { machine }) => machine.protectedPatterns,
  },
  redisUsage: {
    permission: (_, { session }) => {
      if (session.user.kind !== 'user') session.require('observe')
    },
    audit: 'none',
    answer: (_, { machine, session }) => machine.redisUsage(session.may('observe') ? undefined : session.principal),
  },
  overrides: {
    permission: needs('observe'),
    audit: 'none',
    answer: (_, { machine }) =>
      machine.queues.overrides().map(({ pattern, settings }) => ({ queues: pattern, settings })),
  },
  policies: {
    permission: (_, { session }) => {
      if (!session.may('policymaker')) session.require('observe')
    },
    audit: 'none',
    answer: (_, { machine, permissions }) =>
      machine.queues.policies().filter(({ virtualHost }) => permissions.seesPoliciesOf(virtualHost)),
  },
  bucket: {
    permission: needs('observe'),
    audit: 'none',
    answer: (_, { node }) => node.bucket.status(),
  },
  bucketTask: {
    parse: { task: readTask },
    permission: needs('admin'),
    audit: {
      action: 'checkBucket',
      subject: 'cluster',
      denials: 'all',
      // A bucket task takes several queries. Only the first sets `consistent`, so that flag identifies its start.
      operation: ({ task, consistent }) =>
        task.kind === 'check' && task.deleteOrphans ? { subject: 'orphans', isFirstPart: consistent } : undefined,
    },
    answer: ({ name, task }, { node }) => node.bucket.runTask(name, task),
  },
  backup: {
    parse: { place: strict.place, refer: flag, acceptLoss: flag },
    permission: needs('admin'),
    isCheckedOnce: true,
    audit: { subject: 'cluster', denials: 'all', operation: ({ place }) => ({ isFirstPart: place === undefined }) },
    isLarge: true,
    isSerial: true,
    answer: (query, { node, session }) => node.backups.part(session.user, query.place, query),
  },
  definitions: {
    permission: needs('admin'),
    isCheckedOnce: true,
    audit: {
      action: 'exportDefinitions',
      subject: 'cluster',
      denials: 'all',
      operation: ({ name }) => ({ isFirstPart: name === '' }),
    },
    isLarge: true,
    isSerial: true,
    answer: ({ name }, { node, session }) => node.backups.definitions(session.user, name),
  },
  dryRun: {
    parse: {
      commands: (value) =>
        Array.isArray(value) && value.every((each) => each instanceof Uint8Array) ? value : undefined,
      offset: count,
    },
    // A dry run makes the node copy its state, so only a user who may declare something may start one. The dry run
    // itself checks the permission for each of its commands (node/machine/dry-run.ts).
    permission: (_, { session }) => {
      if (!session.may(hasClaims(session.principal) ? 'configure' : 'see') && !session.may('admin'))
        session.require('manage')
    },
    isCheckedOnce: true,
    audit: { action: 'importDefinitions', subject: 'cluster', denials: 'all' },
    isSerial: true,
    async answer(query, { dryRuns, session, machine, node }, { audit }) {
      const result = await dryRuns.answer(session, machine, query, node.members)
      if (result.refused !== undefined) audit(result.refused.code)
      return result
    },
  },
} satisfies Partial<QueryTable>
