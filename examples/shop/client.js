/** The page's connection. It goes to the nodes directly, and the web server is asked only for tokens. */
import { connect } from 'meshmq'

// The SDK calls this again before the token expires, and when it reconnects.
async function token() {
  const response = await fetch(`/token${location.search}`)
  if (!response.ok) throw new Error(`the login has failed with status ${response.status}`)
  return await response.text()
}

export const client = await connect(await (await fetch('/servers')).json(), { token })
export const { sub } = (await client.whoami()).placeholders
