/** Logins for tests that need a user, but no password. */
import type { Client, UserChanges } from '../../client/index.ts'

/**
 * Creates a user who logs in with a token, and returns the options of that login. For tests that are not about passwords:
 * setting and checking a password each take a quarter of a second of CPU time.
 */
export async function addTokenUser(root: Client, user: string, changes: UserChanges): Promise<{ token: string }> {
  const token = `the-long-token-of-${user}`
  await root.admin.setUser(user, { ...changes, tokens: { main: token } })
  return { token }
}
