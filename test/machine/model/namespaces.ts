/** Full and local names in the reference model, for the few characters that the random logs use. */
import type { ModelState } from './state.ts'

export function hostOf(model: ModelState, name: string): string | undefined {
  return model.virtualHosts.find((host) => name.startsWith(`${host}.`))
}

/** The virtual host whose default exchange this is. */
export function hostOfDefault(model: ModelState, exchange: string): string | undefined {
  return model.virtualHosts.find((host) => exchange === `${host}.amq.default`)
}

/** Only the cluster makes exchanges with such names. */
export function isBuiltIn(model: ModelState, exchange: string): boolean {
  return localName(model, exchange, exchange).startsWith('amq.')
}

/** The queue names that the keys of a default exchange stand for. Undefined for any other exchange. */
export function namedQueues(model: ModelState, exchange: string, keys: readonly string[]): string[] | undefined {
  if (exchange === '') return [...keys]
  const host = hostOfDefault(model, exchange)
  return host === undefined ? undefined : keys.flatMap((key) => (key === '' ? [] : [`${host}.${escaped(key)}`]))
}

/** The full name of the queue of `/` that has this name. */
export function rootName(model: ModelState, name: string): string {
  const full = escaped(name)
  return hostOf(model, full) === undefined ? full : full.replace('.', '%2E')
}

/** The name of a queue as the virtual host of the exchange sees it. */
export function localName(model: ModelState, exchange: string, name: string): string {
  const host = hostOf(model, exchange)
  return decodeURIComponent(host !== undefined && hostOf(model, name) === host ? name.slice(host.length + 1) : name)
}

function escaped(name: string): string {
  return name.replaceAll('*', '%2A').replaceAll('#', '%23').replaceAll(' ', '%20').replaceAll('..', '.%2E')
}
