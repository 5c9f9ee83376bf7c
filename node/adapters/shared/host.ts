/** Connects adapters to a node: creates a server and an `AdapterHost` for each adapter that the options enable. */
import type { Socket } from 'node:net'
import type { Client, ConnectOptions } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { Identity } from '../../../wire/model/trust.ts'
import { type Access, type Credentials, FORMER_LOGIN } from '../../auth/access.ts'
import { socketIdentity } from '../../auth/identity.ts'
import type { ScramHash } from '../../auth/scram.ts'
import { backgroundClock } from '../../base/clock.ts'
import { MemoryBudget } from '../../base/memory-budget.ts'
import type { RemoteClient } from '../../listeners/in-process-socket.ts'
import { OriginGuard } from '../../listeners/origin-guard.ts'
import type { Certificates } from '../../net/tls/certificates.ts'
import type { AdapterHost, AdapterList, LoginOptions } from './adapter.ts'
import { credentialsOf, type FormerLogin, type Login, type ScramLogin } from './login.ts'
import { RequestBudget } from './request-budget.ts'
import { TcpServer } from './tcp-server.ts'

/** How long a login waits for the node to become ready, milliseconds. */
const READY_TIMEOUT_MS = 10_000

/**
 * The fraction of `gatewayPendingBytesMax` that adapters may use for large message bodies. A message exists in several
 * copies while it is converted. A larger fraction would add no throughput, since the cluster stores large messages one
 * at a time.
 */
const LARGE_BODIES_SHARE = 0.5
/** The adapters' requests in progress may take these fractions of `gatewayPendingBytesMax`, and of the heap. */
const REQUESTS_SHARE = 0.5
const REQUESTS_HEAP_SHARE = 1 / 16

/**
 * The settings of the adapters' SDK clients. These clients do not reconnect: when a session is lost, its deliveries are
 * requeued, and the remote client must notice that.
 */
const CLIENT_SETTINGS = { logger: false, reconnect: false } as const

type Logins = 'logIn' | 'isTrusted' | 'connectAs' | 'scramVerifiers' | 'accessKey' | 'rejectLogin'

export interface NodeContext
  extends Omit<AdapterHost, 'options' | 'origins' | 'largeBodies' | 'requestBudget' | Logins> {
  readonly certificates: Certificates | undefined
  readonly access: Access
  /** Connects an in-process SDK client on behalf of a remote client. */
  readonly connect: (options: Omit<ConnectOptions, 'servers'>, remote: RemoteClient) => Promise<Client>
  /** Resolves when the node serves clients. */
  readonly ready: () => Promise<void>
  /** Returns why the node cannot accept another client, or undefined if it can. */
  readonly whyFull: () => string | undefined
}

/** Creates a TCP server for each enabled adapter, and returns them by adapter name. They are not started yet. */
export function createAdapterServers(adapters: AdapterList, node: NodeContext): ReadonlyMap<string, TcpServer> {
  const { certificates, config, whyFull } = node
  const services = adapterServicesOf(node)
  const servers = new Map<string, TcpServer>()
  for (const [name, { listen, ...options }] of Object.entries(config.adapters)) {
    const host = { ...services, ...loginsFor(node, name), options }
    servers.set(name, new TcpServer({ name, adapter: adapters[name]!, host, listen, certificates, whyFull }))
  }
  return servers
}

export function adapterServicesOf(node: NodeContext): Omit<AdapterHost, 'options'> {
  const { certificates, connect, ready, whyFull, ...shared } = node
  const { config, access } = shared
  const largeBodies = new MemoryBudget(LARGE_BODIES_SHARE * config.gatewayPendingBytesMax)
  const heapBytes = config.heapBudgetBytes || Number.POSITIVE_INFINITY
  const requestBudget = new RequestBudget(
    Math.min(REQUESTS_SHARE * config.gatewayPendingBytesMax, REQUESTS_HEAP_SHARE * heapBytes),
  )
  const origins = new OriginGuard(config)
  const logins = {
    logIn: logIn.bind(undefined, node),
    connectAs: connectAs.bind(undefined, node),
    async scramVerifiers(hash: ScramHash) {
      await untilReady(node)
      return (user: string) => access.scramVerifier(user, hash)
    },
    // A node that has not caught up does not know the users, and so cannot rule out that one trusts the identity.
    isTrusted: (identity: Identity) =>
      untilReady(node).then(
        () => access.isTrusted(identity),
        () => true,
      ),
    accessKey: access.accessKey.bind(access),
    rejectLogin: access.rejectAccessKey.bind(access),
  }
  return { ...shared, origins, largeBodies, requestBudget, ...logins }
}

function loginsFor(node: NodeContext, protocol: string): Pick<AdapterHost, 'logIn' | 'connectAs'> {
  const tagged: NodeContext = {
    ...node,
    connect: (options, remote) => node.connect(options, Object.assign(remote, { protocol })),
  }
  return { logIn: logIn.bind(undefined, tagged), connectAs: connectAs.bind(undefined, tagged) }
}

async function logIn(
  node: NodeContext,
  socket: Socket,
  login: Login | ScramLogin | FormerLogin,
  name: string,
  options?: LoginOptions,
): Promise<Client> {
  const client = await connectWithLogin(node, socket, login, name, options)
  RawClient.of(client).guardDeletions(() => node.stallWatch.check(socket))
  return client
}

async function connectWithLogin(
  node: NodeContext,
  socket: Socket,
  login: Login | ScramLogin | FormerLogin,
  name: string,
  { limitsOutput = false, describeAmqp, clientName, openedMs }: LoginOptions = {},
): Promise<Client> {
  const remote = limitsOutput ? { ...unbuffered(socket.remoteAddress), port: socket.remotePort } : remoteOf(socket)
  Object.assign(remote, { describeAmqp, clientName, openedMs })
  // Wait before checking the login, because a node that has not caught up may not know the cluster's users yet.
  await untilReady(node)
  if ('password' in login) {
    return connectAsCaller(
      node,
      credentialsOf(node.access, login, remote.address, socketIdentity(socket)),
      name,
      remote,
    )
  }
  const verifiedUser =
    'verifier' in login
      ? await node.access.authenticateScram(login.user, login.verifier, login.isRight, remote.address)
      : { name: login.formerUser, principal: login.principal, proof: FORMER_LOGIN }
  return node.connect({ name, ...CLIENT_SETTINGS }, Object.assign(remote, { verifiedUser }))
}

/** Connects an in-process SDK client with the credentials of a remote client. */
export async function connectAsCaller(
  { access, connect }: Pick<NodeContext, 'access' | 'connect'>,
  credentials: Credentials,
  name: string,
  remote: RemoteClient,
): Promise<Client> {
  const { identity, ...secrets } = credentials
  if (access.isOpen || !access.claimsIdentity(credentials))
    return connect({ ...secrets, name, ...CLIENT_SETTINGS }, remote)
  const verifiedUser = await access.authenticate(credentials, remote.address)
  return connect({ name, ...CLIENT_SETTINGS }, Object.assign(remote, { verifiedUser }))
}

async function connectAs(
  node: NodeContext,
  accessKeyId: string | undefined,
  name: string,
  sharedBy?: ReadonlySet<Socket>,
): Promise<Client> {
  await untilReady(node)
  if (accessKeyId === undefined && !node.access.isOpen) {
    throw new MeshError('Unauthorized', 'the cluster needs the access key of a user')
  }
  // The requests of many sockets share this client, so no single socket may apply backpressure to it.
  const remote = { ...unbuffered(undefined), accessKeyId, sharedBy }
  return node.connect({ name, ...CLIENT_SETTINGS }, remote)
}

function untilReady({ ready }: NodeContext): Promise<void> {
  return new Promise((resolve, reject) => {
    const timeOut = () => reject(new MeshError('NoQuorum', 'this node does not serve clients yet'))
    // If the node itself has failed, as after a disk error, report NoQuorum: the client can continue at another node.
    const failed = (cause: unknown) =>
      reject(cause instanceof MeshError ? cause : new MeshError('NoQuorum', 'this node has failed', { cause }))
    ready().then(resolve, failed).finally(backgroundClock.setTimer(READY_TIMEOUT_MS, timeOut))
  })
}

function unbuffered(address: string | undefined): RemoteClient {
  return { address, bufferedBytes: 0, onDrain: () => () => {} }
}

function remoteOf(socket: Socket): RemoteClient {
  return {
    address: socket.remoteAddress,
    port: socket.remotePort,
    get bufferedBytes() {
      return socket.writableLength
    },
    onDrain(handler) {
      socket.on('drain', handler).on('close', handler)
      return () => void socket.off('drain', handler).off('close', handler)
    },
  }
}
