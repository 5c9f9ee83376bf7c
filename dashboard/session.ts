/** The connection of this tab to the node that it was loaded from. */
import { createContext } from 'preact'
import { useCallback, useContext, useEffect, useState } from 'preact/hooks'
import { type Client, connect, MeshError } from '../client/browser.ts'

/** The credentials of the login. They are stored for this tab only. */
export type Credentials = { readonly token: string } | { readonly user: string; readonly password: string }

export type Phase =
  | { readonly type: 'connecting' }
  /** The node requires a login. */
  | { readonly type: 'login'; readonly rejection: string | undefined }
  /** There is no session, for example because the cluster has no leader. */
  | { readonly type: 'down'; readonly error: Error }
  /** `disconnection`: the connection is lost, and the client is reconnecting. */
  | { readonly type: 'up'; readonly client: Client; readonly disconnection: Error | undefined }

export interface Session {
  readonly phase: Phase
  readonly credentials: Credentials | undefined
  logIn(credentials: Credentials): void
  logOut(): void
}

const KEY = 'meshmq.credentials'
const CONNECT_MS = 4_000
const RETRY_MS = 2_000
/** A lost connection is shown only if it is not back within this time. */
const DISCONNECT_NOTICE_MS = 1_500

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
export function fetchStatus(credentials: Credentials | undefined): Promise<Response> {
  // With `credentials: 'omit'` the browser does not show its own password prompt after a 401 response.
  return fetch('status?stateHash=0', { headers: authorizationOf(credentials), credentials: 'omit' })
}

/** Returns the node's reason for rejecting the credentials. Undefined if it accepts them, or does not answer. */
async function rejectionOf(credentials: Credentials | undefined): Promise<string | undefined> {
  try {
    const response = await fetchStatus(credentials)
    return response.status === 401 ? (await response.json()).error.message : undefined
  } catch {
    return undefined
  }
}

function authorizationOf(credentials: Credentials | undefined): Record<string, string> {
  if (credentials === undefined) return {}
  if ('token' in credentials) return { Authorization: `Bearer ${credentials.token}` }
  const bytes = new TextEncoder().encode(`${credentials.user}:${credentials.password}`)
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

  async open(): Promise<void> {
    const url = new URL('client', document.baseURI.replace(/^http/, 'ws'))
    url.hash = ''
    try {
      const client = await connect(url.href, {
        ...this.#credentials,
        name: 'dashboard',
        connectTimeoutMs: CONNECT_MS,
        logger: false,
      })
      if (this.#isOver) return void client.close()
      this.#client = client
      this.#onPhase({ type: 'up', client, disconnection: undefined })
      await this.#follow(client)
    } catch (error) {
      await this.#failed(error as Error)
    }
  }

  end(): void {
    this.#isOver = true
    clearTimeout(this.#timer)
    void this.#client?.close()
  }

  async #follow(client: Client): Promise<void> {
    for await (const status of client.status()) {
      // The cluster no longer accepts this login, because its user was changed or removed.
      if ('error' in status && status.error?.code === 'Unauthorized') throw status.error
      if (status.type === 'connected') {
        clearTimeout(this.#timer)
        this.#onPhase({ type: 'up', client, disconnection: undefined })
      } else if (status.type === 'disconnected') {
        this.#timer = setTimeout(
          () => this.#onPhase({ type: 'up', client, disconnection: status.error }),
          DISCONNECT_NOTICE_MS,
        )
      } else if (status.type === 'closed' && status.error !== undefined) throw status.error
    }
  }

  async #failed(error: Error): Promise<void> {
    clearTimeout(this.#timer)
    void this.#client?.close()
    if (error instanceof MeshError && error.code === 'Unauthorized') {
      const isFirstVisit = this.#credentials === undefined && this.#client === undefined
      // The node's address is removed from the start of the error message, since it is the page's own address.
      const rejection = isFirstVisit ? undefined : error.message.replace(/^wss?:\S+ /, '')
      return this.#onPhase({ type: 'login', rejection })
    }
    // A node without a leader refuses all sessions without checking the credentials, so they are checked over HTTP.
    const rejection = await rejectionOf(this.#credentials)
    if (this.#isOver) return
    if (rejection !== undefined) {
      return this.#onPhase({ type: 'login', rejection: this.#credentials && rejection })
    }
    this.#onPhase({ type: 'down', error })
    this.#timer = setTimeout(() => void this.open(), RETRY_MS)
  }
}
