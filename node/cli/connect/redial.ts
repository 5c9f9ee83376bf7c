/** A single address may be a balancer, which may lead one connection to a node that cannot serve, and the next elsewhere. */

const DIALS_MAX = 4
/** A request that has no answer after this many milliseconds is repeated in parallel. */
const STAGGER_MS = 500

/** The servers for the SDK, which dials the next one in its list if a socket does not open soon. */
export function withRedials(servers: readonly string[]): readonly string[] {
  return servers.length === 1 ? Array.from({ length: DIALS_MAX }, () => servers[0]!) : servers
}

/**
 * Calls `ask`, which opens a new connection, until an answer `isFinal`, or a few times. Resolves with the answers so far,
 * in the order of their arrival. A command that has several `servers` has other nodes to ask, and asks each once.
 */
export function redial<T>(
  servers: readonly string[],
  ask: () => Promise<T>,
  isFinal: (answer: T) => boolean,
): Promise<T[]> {
  const { promise, resolve, reject } = Promise.withResolvers<T[]>()
  const dialsMax = servers.length === 1 ? DIALS_MAX : 1
  const answers: T[] = []
  let dials = 0
  let stagger: NodeJS.Timeout | undefined
  const onAnswer = (answer: T): void => {
    answers.push(answer)
    if (!isFinal(answer) && answers.length < dialsMax) return dial()
    dials = dialsMax
    clearTimeout(stagger)
    resolve([...answers])
  }
  const dial = (): void => {
    clearTimeout(stagger)
    if (dials === dialsMax) return
    dials++
    stagger = setTimeout(dial, STAGGER_MS)
    ask().then(onAnswer).catch(reject)
  }
  dial()
  return promise
}
