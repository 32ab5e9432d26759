import ssh2 from "ssh2";

export interface KeyPair {
  readonly private: string;
  readonly public: string;
}

/** Generates an Ed25519 key pair in OpenSSH's format. */
export function generateKeyPair(comment: string = ""): KeyPair {
  for (;;) {
    const pair = ssh2.utils.generateKeyPairSync("ed25519", { comment });
    // ssh2 drops a leading zero byte of the public key, which makes about one key in 256 unusable.
    if (!(ssh2.utils.parseKey(pair.private) instanceof Error)) return pair;
  }
}
