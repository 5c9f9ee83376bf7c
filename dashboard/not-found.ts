/** Turns the error `NotFound` of a query into an undefined result. */
import { MeshError } from '../client/browser.ts'

export function isNotFound(error: unknown): boolean {
  return error instanceof MeshError && error.code === 'NotFound'
}

/** Resolves with undefined in place of the error `NotFound`. */
export async function unlessNotFound<T>(query: Promise<T>): Promise<T | undefined> {
  try {
    return await query
  } catch (error) {
    if (isNotFound(error)) return undefined
    throw error
  }
}
