/** The node option `issuers`: the identity providers whose tokens this node verifies. */
import * as z from 'zod'
import { CERTIFICATE_ISSUER, issuerNameProblem } from '../../wire/model/trust.ts'
import { isLoopbackHost } from './address.ts'

export const PROVIDER_URL_FORM = 'must be an https URL without credentials, or an http URL on loopback'

/** Keys that arrive without TLS could be forged. */
export function isProviderUrl(text: string): boolean {
  if (!URL.canParse(text)) return false
  const { protocol, hostname, username, password } = new URL(text)
  return username + password === '' && (protocol === 'https:' || (protocol === 'http:' && isLoopbackHost(hostname)))
}

const text = z.string().min(1)

export const issuerSchema = z.strictObject({
  url: text,
  audience: z.union([text, z.array(text).min(1)], { error: "must be the tokens' audience, or a list of audiences" }),
  jwksUrl: z.string().refine(isProviderUrl, PROVIDER_URL_FORM).optional(),
  caFile: text.optional(),
  tokenFile: text.optional(),
})

export const issuersSchema = z.record(z.string(), issuerSchema).superRefine((issuers, context) => {
  const urls = new Set<string>()
  for (const [name, { url, jwksUrl }] of Object.entries(issuers)) {
    const add = (message: string | undefined, ...path: string[]) =>
      message && context.addIssue({ code: 'custom', message, path: [name, ...path] })
    add(name === CERTIFICATE_ISSUER ? 'this name is reserved for client certificates' : issuerNameProblem(name))
    // With `jwksUrl`, the `iss` is only compared, and need not be a URL.
    if (jwksUrl === undefined && !isProviderUrl(url)) add(PROVIDER_URL_FORM, 'url')
    if (urls.has(url)) add('another issuer has the same URL: give one issuer a list of audiences', 'url')
    urls.add(url)
  }
})
