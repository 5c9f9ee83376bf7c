/** The connection of this tab to the node that it was loaded from. */

import { createContext } from 'preact'
import { useCallback, useContext, useEffect, useState } from 'preact/hooks'
import { type Client, connect, MeshError } from '../client/browser.ts'
import type { LoginRefusal } from '../wire/model/permissions/login-refusal.ts'
import { refreshPage } from './poll.ts'
import { allowReload, isProxyRefusal, proxyNeedsLogin, reloadOnce } from './proxy.ts'

/**
 * The credentials of the login. They are stored for this tab only. Without a token or a password, a proxy adds the token,
 * and `user` chooses among the users that trust it.
 */
export interface Credentials {
  readonly token?: string
  readonly user?: string
  readonly password?: string
}

export interface Rejection extends LoginRefusal {
  readonly message: string
}

export type Phase =
  | { readonly type: 'connecting' }
  /** The node requires a login. */
  | { readonly type: 'login'; readonly rejection: Rejection }
  /** There is no session, for example because the cluster has no leader. */
  | { readonly type: 'down'; readonly error: Error }
  /** The client may be reconnecting, which the page learns from its unanswered requests. */
  | { readonly type: 'up'; readonly client: Client }

export interface Session {
  readonly phase: Phase
  readonly credentials: Credentials | undefined
  logIn(credentials: Credentials): void
  logOut(): void
}

const KEY = 'meshmq.credentials'
const STATUS = 'status?stateHash=0'
const CONNECT_MS = 4_000
const RETRY_MS = 2_000
const RECONNECT_MS_MAX = 1_000
/** How long a dialog waits for the outcome of a command. It is enough for an election. */
const COMMAND_MS = 10_000

export const ClientContext = createContext<Client | undefined>(undefined)

export function useClient(): Client {
  const client = useContext(ClientContext)
  if (client === undefined) throw new Error('this page is shown only while there is a client')
  return client
}

export function useSession(): Session {
  const [credentials, setCredentials] = useState(storedCredentials)
  const [phase, setPhase] = useState<Phase>({ type: 'connecting' })
  useEffect(() => {
    const connector = new Connector(credentials, setPhase)
    void connector.open()
    return () => connector.end()
  }, [credentials])
  const logIn = useCallback((given: Credentials) => {
    sessionStorage.setItem(KEY, JSON.stringify(given))
    setPhase({ type: 'connecting' })
    setCredentials(given)
  }, [])
  const logOut = useCallback(() => {
    sessionStorage.removeItem(KEY)
    setCredentials(undefined)
  }, [])
  return { phase, credentials, logIn, logOut }
}

/** Fetches the node's status over HTTP, which works without a session. */
export async function fetchStatus(credentials: Credentials | undefined): Promise<Response> {
  const request = {
    headers: authorizationOf(credentials),
    redirect: 'manual',
    signal: AbortSignal.timeout(CONNECT_MS),
  } as const
  // With `credentials: 'omit'` the browser does not show its own password prompt after a 401 response.
  const response = await fetch(STATUS, { ...request, credentials: 'omit' })
  // But a proxy needs its cookie.
  return isProxyRefusal(response) ? fetch(STATUS, request) : response
}

/** Returns the node's reason for rejecting the credentials. Undefined if it accepts them, or does not answer. */
async function rejectionOf(credentials: Credentials | undefined): Promise<Rejection | undefined> {
  try {
    const response = await fetchStatus(credentials)
    if (response.status !== 401) return undefined
    const rejection: Rejection = (await response.json()).error
    // A request with a proxy's token cannot name the user that was chosen.
    return rejection.users?.some((user) => user === credentials?.user) ? undefined : rejection
  } catch {
    return undefined
  }
}

function authorizationOf({ token, user, password = token }: Credentials = {}): Record<string, string> {
  if (password === undefined) return {}
  if (user === undefined) return { Authorization: `Bearer ${token}` }
  const bytes = new TextEncoder().encode(`${user}:${password}`)
  return { Authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` }
}

function storedCredentials(): Credentials | undefined {
  const stored = sessionStorage.getItem(KEY)
  return stored === null ? undefined : (JSON.parse(stored) as Credentials)
}

/** Connects, and connects again when the client has closed with an error. */
class Connector {
  readonly #credentials: Credentials | undefined
  readonly #onPhase: (phase: Phase) => void
  #client: Client | undefined
  #timer: ReturnType<typeof setTimeout> | undefined
  #isOver = false

  constructor(credentials: Credentials | undefined, onPhase: (phase: Phase) => void) {
    this.#credentials = credentials
    this.#onPhase = (phase) => {
      if (!this.#isOver) onPhase(phase)
    }
  }

  /** `ending` is the refusal that has ended the previous session, which tells more than that of a new one. */
  async open(ending?: MeshError): Promise<void> {
    const url = new URL('client', document.baseURI.replace(/^http/, 'ws'))
    url.hash = ''
    try {
      const client = await connect(url.href, {
        ...this.#credentials,
        name: 'dashboard',
        connectTimeoutMs: CONNECT_MS,
        publishTimeoutMs: COMMAND_MS,
        reconnect: { maxMs: RECONNECT_MS_MAX },
        logger: false,
      })
      if (this.#isOver) return void client.close()
      this.#client = client
      allowReload()
      this.#onPhase({ type: 'up', client })
      ending = undefined
      await this.#follow(client)
    } catch (error) {
      await this.#failed(error as Error, ending)
    }
  }

  end(): void {
    this.#isOver = true
    this.#cancelTimer()
    void this.#client?.close()
  }

  /** Without typed credentials, a proxy may add a token. It may have a new one for the next request. */
  get #isTyped(): boolean {
    return (this.#credentials?.token ?? this.#credentials?.password) !== undefined
  }

  async #follow(client: Client): Promise<void> {
    for await (const status of client.status()) {
      if (status.type === 'connected' || status.type === 'disconnected') refreshPage()
      if (status.type === 'connected') this.#cancelTimer()
      else if (status.type === 'closed' && status.error !== undefined) throw status.error
      else if (status.type === 'disconnected') {
        const { error } = status
        // The cluster no longer accepts this login, because its user was changed or removed.
        if (error.code === 'Unauthorized' && this.#isTyped) throw error
        this.#timer = setTimeout(() => void this.#stillDisconnected(client, error), RETRY_MS)
      }
    }
  }

  /** The client would go on reconnecting even if it is refused. A new client reports why. */
  async #stillDisconnected(client: Client, error: MeshError): Promise<void> {
    const timer = this.#timer
    const isRefused = error.code === 'Unauthorized' || (await proxyNeedsLogin())
    if (this.#isOver || this.#timer !== timer) return
    if (isRefused) {
      void client.close()
      return this.open(error.code === 'Unauthorized' ? error : undefined)
    }
    this.#timer = setTimeout(() => void this.#stillDisconnected(client, error), RETRY_MS)
  }

  #cancelTimer(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  async #failed(error: Error, ending: MeshError | undefined): Promise<void> {
    this.#cancelTimer()
    void this.#client?.close()
    if (error instanceof MeshError && error.code === 'Unauthorized') {
      // Only the answer over HTTP has the reason. A password is not tried again, since failed logins are throttled.
      const rejection = this.#credentials?.password === undefined ? await rejectionOf(this.#credentials) : undefined
      const mayBeRenewed = !this.#isTyped && (rejection === undefined || rejection.reason === 'expired')
      if (this.#isOver || (mayBeRenewed && reloadOnce())) return
      // The node's address is removed from the start of the error message, since it is the page's own address.
      const message = (ending ?? error).message.replace(/^wss?:\S+ /, '')
      return this.#askForLogin({ ...rejection, ...(ending && { reason: undefined }), message })
    }
    const needsLogin = await proxyNeedsLogin()
    // A node without a leader refuses all sessions without checking the credentials, so they are checked over HTTP.
    const rejection = needsLogin ? undefined : await rejectionOf(this.#credentials)
    if (this.#isOver || (needsLogin && reloadOnce())) return
    if (rejection !== undefined) return this.#askForLogin(rejection)
    const cause = needsLogin ? new Error('the proxy in front of the node asks for a login: reload the page') : error
    this.#onPhase({ type: 'down', error: cause })
    this.#timer = setTimeout(() => void this.open(), RETRY_MS)
  }

  #askForLogin(rejection: Rejection): void {
    // Refused credentials are forgotten, since they would hide a proxy's token after a reload.
    sessionStorage.removeItem(KEY)
    this.#onPhase({ type: 'login', rejection })
  }
}
