import { plain, service } from "../../core/unit/option-samples.ts";

export const samples = {
  Upstream: [plain, "A=a.service", "B=b.service", "A=c.service"],
  UpstreamTTL: [service("Upstream=A=a.service\n"), "30s", "1min"],
  Route: [service("Port=a:1 b:2\n"), "a.test", "b.test/b"],
  Proxy: [plain, "shared", "private"],
  ProxyRoute: [service("Proxy=shared\n"), "a.test=a.service", "b.test=b.service"],
  ProxyCertificate: [service("Proxy=shared\n"), "a.pem", "b.pem"],
};
