/**
 * The services of a node's core for its protocol adapters. These services need no listening port, so simulated nodes
 * use them too.
 */
import { connectWith } from '../client/index.ts'
import { MeshError } from '../wire/errors.ts'
import type { NodeContext } from './adapters/shared/host.ts'
import { credentialsOf } from './adapters/shared/login.ts'
import type { SessionView } from './adapters/shared/session-view.ts'
import { pause, systemClock } from './base/clock.ts'
import type { NodeCore } from './core/core.ts'
import { inProcessSockets } from './listeners/in-process-socket.ts'
import { publicFactsOf, sessionViewOf } from './session-view.ts'

const LOGIN_RETRY_MS = 100

type CoreContext = Omit<NodeContext, 'config' | 'certificates' | 'whyFull'>

/** `url` returns the node's URL, which is known only once the node listens. */
export function adapterContextOf(core: NodeCore, url: () => string): CoreContext {
  const { access, readiness, gateway, replica, space } = core
  const views = new WeakMap<object, SessionView>()
  return {
    access,
    publicFacts: publicFactsOf(replica.machine),
    viewOf: (id) => {
      const session = gateway.session(id)
      if (session === undefined) return sessionViewOf(core, id)
      return views.get(session) ?? views.set(session, sessionViewOf(core, id)).get(session)!
    },
    redis: gateway.reads.redis,
    redisClients: {
      serve: (list) => core.members.serveRedisClients(list),
      list: (user) => core.members.redisClients(user),
    },
    broadcasts: core.broadcasts,
    sendBudget: gateway.sendBudget,
    stallWatch: gateway.stallWatch,
    coordinator: replica.coordinator,
    cluster: {
      get id() {
        return replica.membership?.clusterId ?? ''
      },
      get isReady() {
        return replica.ready
      },
      get leader() {
        return replica.role.leader
      },
      get otherVoters() {
        return Math.floor((replica.membership?.voters.length ?? 0) / 2)
      },
      now: () => replica.wallNow(),
      catchUp: () =>
        replica.barrier().then(
          () => {},
          (failure: Error) => Promise.reject(new MeshError('NoQuorum', failure.message)),
        ),
      onStall: (listener) => void replica.stallListeners.add(listener),
      get stalls() {
        return replica.stalls
      },
      endpoints: (protocol) => core.endpoints(protocol),
      advertise: (protocol, address) => core.advertise(protocol, address),
    },
    may: (session, permission, subject) => gateway.session(session)?.may(permission, subject) === true,
    principalOf: (session) => gateway.session(session)?.principal,
    loginOf: (session) => gateway.session(session)?.user,
    loginRemainingMs: (untilMs) => access.remainingMs(untilMs),
    renewLogin: async (id, secret) => {
      const session = gateway.session(id)
      if (session === undefined) throw new MeshError('SessionLost', 'the session has ended')
      const login = { user: session.user.name, password: secret, isAnonymous: false }
      return session.login.renew(credentialsOf(access, login, session.socket.address))
    },
    throttleOf: (session) => gateway.session(session)?.throttle,
    isAttached: (session) => gateway.session(session) !== undefined,
    auditOf: (session) => gateway.session(session)?.audit,
    countRefused: (code, count) => gateway.traffic.countRefused(code, count),
    connect: async (options, remote) => {
      for (;;) {
        try {
          return await connectWith(inProcessSockets(gateway, systemClock.defer, remote), { servers: url(), ...options })
        } catch (error) {
          // A login that has timed out because of a long Redis script is repeated, so that its client only waits.
          if (!(error instanceof MeshError && error.code === 'NoQuorum' && replica.driver.excusesSilence)) throw error
          await pause(systemClock, LOGIN_RETRY_MS)
        }
      }
    },
    ready: () => readiness.ready(),
    isDiskFull: () => space.isShort,
    memoryLevel: () => replica.machine.memory.level,
  }
}
