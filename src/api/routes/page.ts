// Serves the web UI, whose source is in src/page. The build embeds its files in flotillad.

import { createHash } from "node:crypto";
import { FlotillaError } from "../../util/error.ts";
import { Reply, type Route, route } from "../server/route.ts";

/** The files of the web UI. They are the same for every caller, and reveal nothing about the cluster. */
export interface PageFiles {
  readonly html: string;
  readonly css: string;
  readonly js: string;
}

declare const FLOTILLA_PAGE: PageFiles | undefined;

const bundledPage = typeof FLOTILLA_PAGE === "object" ? FLOTILLA_PAGE : undefined;

const types = { html: "text/html", css: "text/css", js: "text/javascript" } as const;

/** Forbids foreign resources, inline scripts and framing. */
const securityHeaders = {
  "Content-Security-Policy": [
    "default-src 'none'",
    ...["script-src 'self'", "style-src 'self'", "connect-src 'self'", "img-src data:"],
    ...[
      "base-uri 'none'",
      "form-action 'none'",
      "frame-ancestors 'none'",
      "require-trusted-types-for 'script'",
    ],
  ].join("; "),
  "Cross-Origin-Opener-Policy": "same-origin",
  "Referrer-Policy": "no-referrer",
  "X-Content-Type-Options": "nosniff",
};

export const pageRoutes = (page: PageFiles | undefined = bundledPage): readonly Route[] => [
  pageRoute("/", "html", "Get the web UI", page),
  pageRoute("/page.css", "css", "Get the style sheet of the web UI", page),
  pageRoute("/page.js", "js", "Get the script of the web UI", page),
];

function pageRoute(path: string, file: keyof PageFiles, summary: string, page: PageFiles | undefined): Route {
  const text = page?.[file] ?? "";
  const tag = `"${createHash("sha256").update(text).digest("base64url").slice(0, 16)}"`;
  const headers = {
    ...securityHeaders,
    "Content-Type": `${types[file]}; charset=utf-8`,
    // The browser revalidates the file on each use.
    "Cache-Control": "no-cache",
    ETag: tag,
  };

  return route(`GET ${path}`, "read", {
    summary,
    isLocal: true,
    isOpen: true,
    answer: "html",
    handle: ({ request }) => {
      if (!page) {
        throw new FlotillaError(
          "not-found",
          "the web UI is not available because this member runs from source",
          {
            hint: "build it with npx just build",
          },
        );
      }

      return request.headers["if-none-match"] === tag
        ? new Reply(304, "", headers)
        : new Reply(200, text, headers);
    },
  });
}
