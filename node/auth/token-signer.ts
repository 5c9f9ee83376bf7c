/** Signs JSON Web Tokens with a key that exists only in this process, as the issuer of `meshmq dev` does. */
import { generateKeyPairSync } from 'node:crypto'
import { SignJWT } from 'jose/jwt/sign'

export class TokenSigner {
  readonly #pair = generateKeyPairSync('ec', { namedCurve: 'P-256' })

  /** The public key, as a JSON Web Key Set. */
  get keySet(): object {
    return { keys: [this.#pair.publicKey.export({ format: 'jwk' })] }
  }

  sign(claims: Readonly<Record<string, unknown>>, lifetimeSeconds: number): Promise<string> {
    return new SignJWT({ ...claims })
      .setProtectedHeader({ alg: 'ES256' })
      .setExpirationTime(`${lifetimeSeconds} seconds`)
      .sign(this.#pair.privateKey)
  }
}
