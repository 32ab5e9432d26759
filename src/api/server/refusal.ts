import { FlotillaError } from "../../util/error.ts";

/** An error whose answer has headers of its own: how to log in, or when to try again. */
export class Refusal extends FlotillaError {
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: string, message: string, hint: string, headers: Readonly<Record<string, string>>) {
    super(code, message, { hint });
    this.headers = headers;
  }
}
