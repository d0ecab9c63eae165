--
-- PostgreSQL database dump
--

\restrict AbDGAU23bYlTVdng3bqYX2fgPvhPmSKq4JzOmDKgaq7tyLN5hqpIFPJCiqa8XJU

-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: piko_merge(); Type: FUNCTION; Schema: public; Owner: -
--

CREATE FUNCTION public.piko_merge() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog'
    AS $$
  DECLARE
    dump text := coalesce(current_setting('piko.dump', true), '');
    head bigint;
  BEGIN
    PERFORM set_config('search_path', quote_ident(TG_TABLE_SCHEMA), true);
    IF TG_LEVEL = 'STATEMENT' THEN
      UPDATE piko_head SET revision = greatest(revision, (SELECT max(revision) FROM piko_records));
      IF current_setting('piko.warned', true) IS DISTINCT FROM 'on' THEN
        RAISE WARNING 'agents and tenants that were removed after this dump may return'
          USING HINT = 'Check piko device list and piko tenant list.';
        PERFORM set_config('piko.warned', 'on', false);
      END IF;
      RETURN NULL;
    ELSIF TG_OP = 'UPDATE' THEN
      UPDATE piko_head SET revision = revision + 1 RETURNING revision INTO NEW.revision;
    ELSIF TG_TABLE_NAME = 'piko_format' THEN
      IF EXISTS (SELECT FROM piko_format WHERE format >= NEW.format) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_head' THEN
      IF EXISTS (SELECT FROM piko_head) THEN RETURN NULL; END IF;
    ELSIF TG_TABLE_NAME = 'piko_cluster' THEN
      IF EXISTS (SELECT FROM piko_cluster WHERE mark = NEW.mark) THEN
        PERFORM set_config('piko.dump', 'own', false);
        RETURN NULL;
      ELSIF EXISTS (SELECT FROM piko_cluster) THEN
        IF dump <> 'own' THEN PERFORM set_config('piko.dump', 'other', false); END IF;
        RETURN NULL;
      END IF;
      PERFORM set_config('piko.dump', 'own', false);
    ELSIF dump NOT IN ('', 'own') THEN
      RAISE 'this dump is of a cluster with another cluster.secret' USING HINT =
        'To add its rows all the same, begin the session with: SET piko.dump = own';
    ELSIF TG_TABLE_NAME = 'piko_usage' THEN
      DELETE FROM piko_usage WHERE id = NEW.id
        AND (weight, open_at_ms IS NULL, coalesce(open_at_ms, 0))
          < (NEW.weight, NEW.open_at_ms IS NULL, coalesce(NEW.open_at_ms, 0));
      IF EXISTS (SELECT FROM piko_usage WHERE id = NEW.id) THEN RETURN NULL; END IF;
    ELSE
      -- The head moves once, after the statement: an update for each row takes quadratic time.
      SELECT revision INTO head FROM piko_head FOR UPDATE;
      NEW.revision := 1 + greatest(0, head, (
        SELECT revision FROM piko_records ORDER BY revision DESC LIMIT 1));
      DELETE FROM piko_records WHERE id = NEW.id
        AND coalesce(substring(record FROM ',"counter":([0-9]+)')::numeric, 0) < coalesce(substring(NEW.record FROM ',"counter":([0-9]+)')::numeric, 0);
      IF EXISTS (SELECT FROM piko_records WHERE id = NEW.id) THEN RETURN NULL; END IF;
    END IF;
    RETURN NEW;
  END $$;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: piko_cluster; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_cluster (
    mark text NOT NULL
);


--
-- Name: piko_format; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_format (
    format integer NOT NULL
);

ALTER TABLE ONLY public.piko_format REPLICA IDENTITY FULL;


--
-- Name: piko_head; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_head (
    revision bigint NOT NULL,
    since_ms bigint
);

ALTER TABLE ONLY public.piko_head REPLICA IDENTITY FULL;


--
-- Name: piko_records; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_records (
    id bytea NOT NULL,
    kind text NOT NULL,
    revision bigint NOT NULL,
    kept_until_ms bigint,
    record text NOT NULL
);


--
-- Name: piko_usage; Type: TABLE; Schema: public; Owner: -
--

CREATE TABLE public.piko_usage (
    id text NOT NULL COLLATE pg_catalog."C",
    node_id text,
    since_ms bigint NOT NULL,
    open_at_ms bigint,
    weight numeric NOT NULL,
    bucket text NOT NULL
);


--
-- Data for Name: piko_cluster; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_cluster VALUES ('b78c6cb58bb138b4fe100139000e8222');


--
-- Data for Name: piko_format; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_format VALUES (1);


--
-- Data for Name: piko_head; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_head VALUES (46, 1798653504021);


--
-- Data for Name: piko_records; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_records VALUES ('\xf03fbdc15f21d44ba76aafcc21bfde02626b05d3e88152850d07f225c96124f8', 'tenant', 1, NULL, '{"kind":"tenant","key":"acme","counter":1798653507252,"nodeId":"n1","value":{"sinceMs":1798653507251,"settings":{"auth":{"hmac_secret_key":"a-key-of-the-tenant-acme-for-tests-only-01"},"domains":["acme.example.com"],"limits":{"endpoints":3,"connections":5,"requests_in_flight":7,"bytes_per_second":1000000}},"incarnation":"cc2568d1-058f-46e3-8a7b-4bd9aaed3e96"}}');
INSERT INTO public.piko_records VALUES ('\x3d9cb0a300c30acc7602b3847778f4c0b978e0a3f25bbe2bec1ead85d2c700d6', 'tenant', 2, 1801245507489, '{"kind":"tenant","key":"gone","counter":1798653507489,"nodeId":"n1","keptUntilMs":1801245507489}');
INSERT INTO public.piko_records VALUES ('\x1c0d86f931ebf6f649f68d1d4cba6a71f97ecafba1566249aa714d68630d3971', 'revocation', 3, NULL, '{"kind":"revocation","key":"jti:stolen","counter":1798653507517,"nodeId":"n1","value":{"sinceMs":1798653507517}}');
INSERT INTO public.piko_records VALUES ('\x330c8d7c96221e75f6a4068547b190bddab78e7ddb99e2525a7a18c6ffe92120', 'revocation', 4, NULL, '{"kind":"revocation","key":"acme/sub:lost-device","counter":1798653532283,"nodeId":"n1","value":{"sinceMs":1798653532282}}');
INSERT INTO public.piko_records VALUES ('\xc23daf3d4a247bfaaffbc17dc0fd80b330ef0de8f9042e213fea88fea9fc97f5', 'revocation', 5, 7258118400000, '{"kind":"revocation","key":"jti:found","counter":1798653532341,"nodeId":"n1","keptUntilMs":7258118400000}');
INSERT INTO public.piko_records VALUES ('\x6b23c21abaced45e5a974bd3cec8953ecb47e080c6380512ad68e3f2e6223426', 'block', 6, 1798657107592, '{"kind":"block","key":"shop","counter":1798653507593,"nodeId":"n1","value":{"sinceMs":1798653507592,"reason":"abuse"},"expiresAtMs":1798657107592,"keptUntilMs":1798657107592}');
INSERT INTO public.piko_records VALUES ('\x1f4f6961f2846ca79a7b7ab7726143945b4bf688ae1cfcf1e910555dcfd2238a', 'block', 7, 1798657107627, '{"kind":"block","key":"blog","counter":1798653507627,"nodeId":"n1","value":{"sinceMs":1798653507627},"expiresAtMs":1798657107627,"keptUntilMs":1798657107627}');
INSERT INTO public.piko_records VALUES ('\xe6144018655a2e065431743f12bbdd5eb35bbf15d748e48ed8180e3df7039c50', 'capture', 8, 1798657407649, '{"kind":"capture","key":"wiki","counter":1798653507649,"nodeId":"n1","value":{"id":"e38c3fd0-548a-413c-9259-d3471f63a08b","sinceMs":1798653507649,"untilMs":1798653807649},"expiresAtMs":1798657407649,"keptUntilMs":1798657407649}');
INSERT INTO public.piko_records VALUES ('\xd9aac56016ad82da6cee922e2158dc387197e32751a47f07d5ba9c2050d2ab86', 'share', 9, 1830189507699, '{"kind":"share","key":"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa","counter":1798653507699,"nodeId":"n1","value":{"sinceMs":1798653507699,"weight":7,"priority":1},"expiresAtMs":1830189507699,"keptUntilMs":1830189507699}');
INSERT INTO public.piko_records VALUES ('\x666c38ec84b35576d177b7925448349e9af4806524d76df35fe8f342150eddcc', 'service', 10, NULL, '{"kind":"service","key":"db","counter":1798653507751,"nodeId":"n1","value":{"via":"site","target":"db.test:5432","protocol":"tcp","sinceMs":1798653507741}}');
INSERT INTO public.piko_records VALUES ('\xc66bd15d152ff6df4732db848119058ed4dc7ce1aa917f1a92ce811cfd3ef054', 'service', 11, NULL, '{"kind":"service","key":"crm","counter":1798653507809,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","serverName":"crm.internal","rootCas":"-----BEGIN CERTIFICATE-----\nMIIBjzCCATWgAwIBAgIIPgwXtJ1RAd4wCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNDQwNDc0MCAXDTI2MTIzMDE3NTgyMloYDzIwNTYxMjMw\nMTc1ODIyWjAgMR4wHAYDVQQDExVQZWJibGUgUm9vdCBDQSA0NDA0NzQwWTATBgcq\nhkjOPQIBBggqhkjOPQMBBwNCAATQLM/u27hkz6YV8TsYPBQY1V+6rYKGn2k0q8TZ\nRI/FDokkvnk4NRS0gx/D58z0GRcgCRmSTsrhVvEMj8kph2XSo1cwVTAOBgNVHQ8B\nAf8EBAMCAoQwEwYDVR0lBAwwCgYIKwYBBQUHAwEwDwYDVR0TAQH/BAUwAwEB/zAd\nBgNVHQ4EFgQUwBqhmBJGqObxHAyt3jenBqz30yowCgYIKoZIzj0EAwIDSAAwRQIg\nXozxQWBmx4xg+kLVJoQy8ghrLUxR6pVJcmansD9eIsoCIQCVqwvxqJQMWp+sBMCb\nXSNej9G417OlRS3KIPcIuLAjog==\n-----END CERTIFICATE-----\n","sinceMs":1798653507802}}');
INSERT INTO public.piko_records VALUES ('\x8a252a3317d9ed4f6edfab002bf937d9e53286b64198812f2d9a1169d3a4fb97', 'service', 12, NULL, '{"kind":"service","key":"printer","counter":1798653507852,"nodeId":"n1","value":{"via":"site\u001e","target":"crm.test:443","protocol":"https","host":"crm.example.com","insecureSkipVerify":true,"sinceMs":1798653507852}}');
INSERT INTO public.piko_records VALUES ('\xe8fdafc14376e6ba28728af3ee0efd5501721fc4b7372d1aa1d2bf69f3968e5f', 'port', 13, NULL, '{"kind":"port","key":"28676","counter":1798653507896,"nodeId":"n1","value":{"endpointId":"ssh","tenantId":"acme","incarnation":"cc2568d1-058f-46e3-8a7b-4bd9aaed3e96","networks":["192.0.2.0/24"],"isPublic":false,"untilMs":1798657107892}}');
INSERT INTO public.piko_records VALUES ('\xf9bba8e2674b354447e8103e310a48be729926b4eaa5ec4f77cf52e9162607ce', 'access-rule', 14, NULL, '{"kind":"access-rule","key":"docs","counter":1798653507950,"nodeId":"n1","value":{"endpoint":"www","tenant":"","settings":{"path":"/docs","networks":["192.0.2.0/24"],"rate":"10/s","allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\x237971de343e39c4d06e1bd9b992d412ec2a9bbc8ab67b5a3971291949e4dae5', 'access-rule', 15, NULL, '{"kind":"access-rule","key":"pumps","counter":1798653507984,"nodeId":"n1","value":{"endpoint":"pump-*","tenant":"","settings":{"allow":["public"]}}}');
INSERT INTO public.piko_records VALUES ('\xb7a3821145e707373d14d47ba1613a74191ec07f4464dd366e191475405becbf', 'access-rule', 16, NULL, '{"kind":"access-rule","key":"crm","counter":1798653508013,"nodeId":"n1","value":{"endpoint":"crm","tenant":"","settings":{"allow":["forward"],"forward_url":"http://127.0.0.1:9/auth","forward_headers":["Authorization"]}}}');
INSERT INTO public.piko_records VALUES ('\x37bf1815b38be376962f6575ab77d0c35c63d917f5a0721bd23a882911134200', 'access-rule', 17, NULL, '{"kind":"access-rule","key":"ops","counter":1798653508046,"nodeId":"n1","value":{"endpoint":"ops","tenant":"acme","settings":{"allow":["token"],"claims":{"realm_access/roles":["ops"],"email":["*@example.com"]}}}}');
INSERT INTO public.piko_records VALUES ('\xd658ab9ff410cf5f4e07a4ef27f3f4ef4ab13384fc2743677caadfe5748d3dd3', 'agent-signing-key', 18, NULL, '{"kind":"agent-signing-key","key":"32143f13ed8bf1c2","counter":1798653508074,"nodeId":"n1","value":{"secret":"nHe5nrIatjXC7tZbn3kAAxQrDfut46iZExCLBJmmFlc","createdAtMs":1798653508073}}');
INSERT INTO public.piko_records VALUES ('\x296ae3193aeb0287d2cb2fe67c1450fc75cc16bf89b9f9e0fd5ab2b7eac71d62', 'join-key', 19, 1799344708072, '{"kind":"join-key","key":"46adc03cef537d19","counter":1798653508087,"nodeId":"n1","value":{"hash":"46adc03cef537d199fd49a3a439b91f24e0b35217280dca13c623dd5ad71b018","names":"pump-*","listen":["{name}","{name}--*"],"shared":["pumps"],"reenroll":"approve","uses":10,"tenantId":"","labels":{"site":"north"},"needsApproval":true,"createdAtMs":1798653508072,"endsAtMs":1798739908072},"expiresAtMs":1799344708072,"keptUntilMs":1799344708072}');
INSERT INTO public.piko_records VALUES ('\x2b6b0534189e157481b3aa052a8af39664a3af17d9793dab972f606f3d090ad3', 'join-key', 20, 1799344708103, '{"kind":"join-key","key":"c42b2de3ecebc269","counter":1798653508104,"nodeId":"n1","value":{"hash":"c42b2de3ecebc2692ab1b1d93f5760c10938854f034c0465481ceeff5baf123c","names":"till-1","listen":["{name}","{name}-*"],"shared":[],"reenroll":"never","uses":1,"tenantId":"acme","labels":{},"needsApproval":true,"tenantIncarnation":"cc2568d1-058f-46e3-8a7b-4bd9aaed3e96","createdAtMs":1798653508103,"endsAtMs":1798739908103},"expiresAtMs":1799344708103,"keptUntilMs":1799344708103}');
INSERT INTO public.piko_records VALUES ('\xa7d5e5b6189e15a7bd214ef7ecd4a575d20f73d949f232ce50fbb4658b9be8a3', 'agent', 21, NULL, '{"kind":"agent","key":"acme/till-1","counter":1798653509090,"nodeId":"n1","value":{"publicKey":"2oLXxtYhBxeuF4REhZfw_y9Njf8MGHT5iMF_o8F1V68","state":"pending","labels":{},"listen":["till-1","till-1-*"],"joinKeyId":"c42b2de3ecebc269","enrolledAtMs":1798653508989,"tenantIncarnation":"cc2568d1-058f-46e3-8a7b-4bd9aaed3e96","waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\xe6d179cc0849602e010d5cb8ac22bf413eb08e581e80e9d56679cc1d057c26ef', 'agent', 22, NULL, '{"kind":"agent","key":"pump-5","counter":1798653513847,"nodeId":"n1","value":{"publicKey":"G3YAlATd0IlDvTfAzVw9vried-onMw8eLeTYwe_3ztk","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653513800,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x688def6e2f97ee6920b746916a0e75ce3ed770828eb0b04f494f34bed4a5198d', 'agent', 23, NULL, '{"kind":"agent","key":"pump-3","counter":1798653511772,"nodeId":"n1","value":{"publicKey":"PyWL35t1UgUtrYyjGPf_4pSmmTmeYmOiQTwKq4lz4LI","state":"removed","labels":{"site":"north"},"listen":["pump-3","pump-3--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653511681,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}}}');
INSERT INTO public.piko_records VALUES ('\x12b0b27e64a4484ad748ff9754d38da4e155c0b5ae588117e18706095bc609b8', 'agent', 24, 1801245514013, '{"kind":"agent","key":"pump-4","counter":1798653513914,"nodeId":"n1","keptUntilMs":1801245514013}');
INSERT INTO public.piko_records VALUES ('\xc5408102b41ff15ad141514f71baccdafd8b8108f389509d9b13703d608b7f66', 'agent', 25, NULL, '{"kind":"agent","key":"pump-6","counter":1798653515154,"nodeId":"n1","value":{"publicKey":"GNcj4Ua9uqaztWYMtXwGrOD0lHnjl94tg1UBGK8qc7k","state":"approved","labels":{"site":"north"},"listen":["pump-6","pump-6--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653515122}}');
INSERT INTO public.piko_records VALUES ('\x2171baf6bf4ddbefe2450b00f07d2abbcee12fc05bfb8768462b3a9a14890438', 'agent', 26, NULL, '{"kind":"agent","key":"pump-1","counter":1798653520612,"nodeId":"n1","value":{"publicKey":"Q2Sa0MUvtu7TgB5GnA50lU4zjJQT0z2rk2r4yUjFj8s","state":"approved","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653520587}}');
INSERT INTO public.piko_records VALUES ('\xf3cc15bc44bf48793822ef3ba0f840f005c2208428fb446187387b3730bddd75', 'agent', 27, NULL, '{"kind":"agent","key":"pump-2","counter":1798653510495,"nodeId":"n1","value":{"publicKey":"3wKwjHllXqRjHqrMykhhPrN7FJwA3hjaJCRnq6lc8CY","state":"approved","labels":{"site":"north"},"listen":["pump-2","pump-2--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653510431}}');
INSERT INTO public.piko_records VALUES ('\xd892340915163818b868d98dda5cfa868202ff8db988c78ab2c8d017b08396cc', 'agent-removal', 28, NULL, '{"kind":"agent-removal","key":"pump-3 1798653511681","counter":1798653513941,"nodeId":"n1","value":{}}');
INSERT INTO public.piko_records VALUES ('\x3e8b93bd30aca83e682f613d568776bfca5b7b346105a075b68cd1fd5ed3530d', 'agent-removal', 29, 1801245514054, '{"kind":"agent-removal","key":"pump-4 1798653512844","counter":1798653514054,"nodeId":"n1","keptUntilMs":1801245514054}');
INSERT INTO public.piko_records VALUES ('\x42d756453f675e3dd3255f1198daef090333370642919af8a91cd62f46983654', 'cleared-agent', 30, 1798826308072, '{"kind":"cleared-agent","key":"pump-4 1798653512844 C9i7hz2s1BrWF6_lDaPvZ8LXOQs3Inm_X5p327xBkWY","counter":1798653513990,"nodeId":"n1","value":{"joinKeyId":"46adc03cef537d19"},"expiresAtMs":1798826308072,"keptUntilMs":1798826308072}');
INSERT INTO public.piko_records VALUES ('\xd94049b3ce0f0d1908841b6662e3338af0994dae4da1e12b3ddd8a6748fd808b', 'acme-account', 31, NULL, '{"kind":"acme-account","key":"5b41d071eec2a7ead63ed03b186c726941b118efc1012ff5f55639562818bc1f","counter":1798653519221,"nodeId":"n1","value":{"key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgDNtNB9tSanjquhfh\nHyfwjK05pIHBiLdCnwHMhveFVAmhRANCAAT2y50phecJt2csMFhm2P2Zq9T/y9Yj\nK9Y0CFSI4ygG6x9tKjvhkLU6ty1o8lU57avRXe7OMIcbUYa4uBES9B8n\n-----END PRIVATE KEY-----\n","url":"https://127.0.0.1:38283/my-account/6b875d7fb99d0ba5","replacedMs":1798653519221}}');
INSERT INTO public.piko_records VALUES ('\xf95edd472bfc855a791887ff8533797a7ba46fbf677f63092467c7c97e3756d0', 'acme-request', 32, 1798739919428, '{"kind":"acme-request","key":"pump-6.piko.test","counter":1798653519428,"nodeId":"n1","value":{"id":"e7c2f2eb-2f2b-42dd-b71c-f14f0ccfb2d8","certificate":"pump-6.piko.test 0"},"expiresAtMs":1798739919428,"keptUntilMs":1798739919428}');
INSERT INTO public.piko_records VALUES ('\x5fec715105aabe6451c2328c211d7a569be3081cdb3620e7dee98d67668acb30', 'acme-request', 33, 1798739926029, '{"kind":"acme-request","key":"pump-1.piko.test","counter":1798653526030,"nodeId":"n1","value":{"id":"afde09cf-3f69-40e9-95bc-66a4486c8c63","certificate":"pump-1.piko.test 1798653525529"},"expiresAtMs":1798739926029,"keptUntilMs":1798739926029}');
INSERT INTO public.piko_records VALUES ('\x2c002f33a12dd7ad461f69c4ea98caa26afcf18ca2c54fff9a274c950a7c4443', 'acme-progress', 34, 1799258318020, '{"kind":"acme-progress","key":"pump-6.piko.test","counter":1798653519739,"nodeId":"n1","value":{"directory":"https://127.0.0.1:38283/dir","replacesMs":0,"admittedMs":1798653518020,"tenantId":"","failures":2,"challenge":"tls-alpn-01","settings":"f0d8ecbc98e4b36b3976c7fc1128ee878b15530e4fec90812a0f6b70d237d9c1","error":"the authority responded with 429: rateLimited: too many","retryMs":1798739919739,"failedValidations":1,"requestId":"e7c2f2eb-2f2b-42dd-b71c-f14f0ccfb2d8","isLimited":true},"expiresAtMs":1799258318020,"keptUntilMs":1799258318020}');
INSERT INTO public.piko_records VALUES ('\xd1ee7989d5e3024ecf4973456bf0a7e18cf87abd1cb97fc030b63b2c74d19ce4', 'acme-progress', 35, 4952253526000, '{"kind":"acme-progress","key":"pump-1.piko.test","counter":1798653528125,"nodeId":"n1","value":{"directory":"https://127.0.0.1:38283/dir","admittedMs":1798653525537,"tenantId":"","challenge":"tls-alpn-01","replacesMs":4952253526000,"failures":0,"urgentRenewals":1,"askMs":1798675128125,"renewMs":1798732098757,"urgentMs":1798732720767,"explanationUrl":"https://ca.test/incident"},"expiresAtMs":4952253526000,"keptUntilMs":4952253526000}');
INSERT INTO public.piko_records VALUES ('\xe5d18f9d2277cc1b6e4c0fc031c9123b1b8d8a3e04986320f8e0c2ee7d8b7962', 'acme-progress', 36, 1799258334514, '{"kind":"acme-progress","key":"pump-2.piko.test","counter":1798653534884,"nodeId":"n1","value":{"directory":"https://127.0.0.1:38283/dir","replacesMs":0,"admittedMs":1798653534514,"tenantId":"","failures":0,"challenge":"tls-alpn-01","settings":"f0d8ecbc98e4b36b3976c7fc1128ee878b15530e4fec90812a0f6b70d237d9c1","orderUrl":"https://127.0.0.1:38283/my-order/v0YYtR_a4blBnUMUVbqlVc-1BIgrsvD8Ug6NwWnJq-c","orderKey":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgX9T5ni5yMkTI/r6T\nYNvAj8X4z2lR5YmV3oRWuM8P6aChRANCAAS+ovJwkUZv3ZBxCD/TX1tQEJLUq/m+\nZaogMuAdEtrNDfvKKkBqugquC1E3ap8nFBMiaSycfFKGHRazSD/eHLt2\n-----END PRIVATE KEY-----\n","orderAccount":"8f8e62bad71a9e323ced1b0fba7436b825c1c1f05d6aad07c9082dae0c2550e5","orderedMs":1798653534884},"expiresAtMs":1799258334514,"keptUntilMs":1799258334514}');
INSERT INTO public.piko_records VALUES ('\x235937f27db54d78a6b6455738141415562156f3a229be420cb2b3600aae2170', 'enrollment-ledger', 37, 1798657120587, '{"kind":"enrollment-ledger","key":"last","counter":1798653520587,"nodeId":"n1","value":{"nodeId":"n1","entries":[{"key":"pump-1","agent":{"publicKey":"Q2Sa0MUvtu7TgB5GnA50lU4zjJQT0z2rk2r4yUjFj8s","state":"pending","labels":{"site":"north"},"listen":["pump-1","pump-1--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653520587,"waiting":{"cause":"new","address":"127.0.0.1","platform":"linux-x64"}},"address":"127.0.0.1"}]},"expiresAtMs":1798657120587,"keptUntilMs":1798657120587}');
INSERT INTO public.piko_records VALUES ('\x56443a65211ecff8be61c4c05712cdf10b1762696e84a15f0fab877bf728dc81', 'agent-change', 38, NULL, '{"kind":"agent-change","key":"pump-1","counter":1798653520724,"nodeId":"n1","value":{"labels":{"site":"south"},"listen":["pump-1","pump-1--*","pumps"],"enrolledAtMs":1798653520587}}');
INSERT INTO public.piko_records VALUES ('\x9e88bf131516b0e1e3ae12d84f8dc5434ce560c899a2d58d37afaf9c5fb8580f', 'agent-sighting', 39, NULL, '{"kind":"agent-sighting","key":"pump-6","counter":1798653528837,"nodeId":"n1","value":{"atMs":1798653519752,"version":"0.5.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-6"]}}');
INSERT INTO public.piko_records VALUES ('\x5d8c8d924306cbcd9a41b299099abb8b7e5587a19d438013acd67db86b8563df', 'agent-sighting', 40, NULL, '{"kind":"agent-sighting","key":"pump-1","counter":1798653528837,"nodeId":"n1","value":{"atMs":1798653528822,"version":"0.5.0","platform":"linux-x64","address":"127.0.0.1","listeners":["pump-1"]}}');
INSERT INTO public.piko_records VALUES ('\x9edc668beea27a372c1f4334221b93b22e7c3e4242a49d5dbde8cb32c01ce284', 'acme-revocation', 41, 4952253524000, '{"kind":"acme-revocation","key":"pump-1.piko.test 1798653525529","counter":1798653526006,"nodeId":"n1","value":{"revokedMs":1798653526006},"expiresAtMs":4952253524000,"keptUntilMs":4952253524000}');
INSERT INTO public.piko_records VALUES ('\x69078d3f15fbb97e204bef51c9737f5001d866d25dd1b220892b2b8f8957df96', 'acme-certificate', 42, 4952253526000, '{"kind":"acme-certificate","key":"pump-1.piko.test","counter":1798653527944,"nodeId":"n1","value":{"chain":"-----BEGIN CERTIFICATE-----\nMIIBlzCCATygAwIBAgIIJlwuD63QvSAwCgYIKoZIzj0EAwIwKDEmMCQGA1UEAxMd\nUGViYmxlIEludGVybWVkaWF0ZSBDQSAwY2RkZTcwIBcNMjYxMjMwMTc1ODQ3WhgP\nMjEyNjEyMDYxNzU4NDZaMAAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQWj0ec\nGGikwNv0dQ/9jQKdDvsXDDv42w9CD/1cXjQZCEXovZBvdw3Dh1aVq9e1Ws0pz11j\nU/TkazstPju/qdrBo3YwdDAOBgNVHQ8BAf8EBAMCB4AwEwYDVR0lBAwwCgYIKwYB\nBQUHAwEwDAYDVR0TAQH/BAIwADAfBgNVHSMEGDAWgBQoJ9ErEyrap1HqyhMFb4C3\npAu/TTAeBgNVHREBAf8EFDASghBwdW1wLTEucGlrby50ZXN0MAoGCCqGSM49BAMC\nA0kAMEYCIQD1mE1OJfNH/XJkNDy+Wbka90TYYncPEg+Yx0N4vqfrqwIhAJhhuHfc\n+IParbf2sb7jmY8x/5q13NlGwxPZ1vh53VHO\n-----END CERTIFICATE-----\n-----BEGIN CERTIFICATE-----\nMIIBuDCCAV6gAwIBAgIIcs1RPFwwZ0UwCgYIKoZIzj0EAwIwIDEeMBwGA1UEAxMV\nUGViYmxlIFJvb3QgQ0EgNDQwNDc0MCAXDTI2MTIzMDE3NTgyMloYDzIwNTYxMjMw\nMTc1ODIyWjAoMSYwJAYDVQQDEx1QZWJibGUgSW50ZXJtZWRpYXRlIENBIDBjZGRl\nNzBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABHI0CGfVc+dK4onWFkNr8cEV7daE\njK112RN+Y9PHaPyn8w9Ts78Q4iOzLJ5Om/tQ4CBx6PLtwGRZbnSmmnj18FmjeDB2\nMA4GA1UdDwEB/wQEAwIChDATBgNVHSUEDDAKBggrBgEFBQcDATAPBgNVHRMBAf8E\nBTADAQH/MB0GA1UdDgQWBBQoJ9ErEyrap1HqyhMFb4C3pAu/TTAfBgNVHSMEGDAW\ngBTAGqGYEkao5vEcDK3eN6cGrPfTKjAKBggqhkjOPQQDAgNIADBFAiEAgYwyTM1q\n6NO/3IRoOQo0O0ib+TCl2wppmYXIB5YKp9ECICltunlW1ADXipUHAkSa+xn8Aj8x\nwqMp68u/jVyzRc+Z\n-----END CERTIFICATE-----\n","key":"-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQgipfYXdXMcKytQryO\nCQQgJFloDg9strIF7KQ8df2zdEqhRANCAAQWj0ecGGikwNv0dQ/9jQKdDvsXDDv4\n2w9CD/1cXjQZCEXovZBvdw3Dh1aVq9e1Ws0pz11jU/TkazstPju/qdrB\n-----END PRIVATE KEY-----\n","directory":"https://127.0.0.1:38283/dir","notBeforeMs":1798653527000,"notAfterMs":4952253526000,"receivedMs":1798653527944,"earlierMs":[1798653525529]},"expiresAtMs":4952253526000,"keptUntilMs":4952253526000}');
INSERT INTO public.piko_records VALUES ('\xc75f6565102fc0054ec416ebc3fd286a7a71f168d66cad96edf92b6977d4f968', 'acme-challenge', 43, 1798654135015, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-2.piko.test","counter":1798653535015,"nodeId":"n1","value":{"name":"pump-2.piko.test","keyAuthorization":"1xbGIgZXrX3gi2UExlFQXQRUgpyX2KJpuEIWryZVGzk.YkmIIyeMi0MkBUpTjwIHHU34DInXglWnt8oSxvBHCPo"},"expiresAtMs":1798654135015,"keptUntilMs":1798654135015}');
INSERT INTO public.piko_records VALUES ('\x7b249589a56344b8b3255ead2c8af4d96ad0e912772c9e81ae68b30035603030', 'acme-challenge', 44, 1798654126493, '{"kind":"acme-challenge","key":"tls-alpn-01 pump-1.piko.test","counter":1798653526967,"nodeId":"n1","value":{"name":"pump-1.piko.test","keyAuthorization":"Gw3anIQy-IBVbFkRKIAEgdxw9jBctml5ZRxTwctpi6Q.YkmIIyeMi0MkBUpTjwIHHU34DInXglWnt8oSxvBHCPo"},"expiresAtMs":1798653526967,"keptUntilMs":1798654126493}');
INSERT INTO public.piko_records VALUES ('\xb6eb8fe9c4bb69bdf5b6f55ad218b3310f9cb1c64be785cd486a286ae8777137', 'agent-candidate', 45, 1798656233240, '{"kind":"agent-candidate","key":"pump-5","counter":1798653533242,"nodeId":"n1","value":{"agent":{"publicKey":"oOFk0OH1v3eSTrOqG3Lsx9RMGLc_gdpaLTHRExkb0A8","state":"pending","labels":{"site":"north"},"listen":["pump-5","pump-5--*","pumps"],"shared":["pumps"],"joinKeyId":"46adc03cef537d19","enrolledAtMs":1798653513800,"waiting":{"cause":"reimaged","address":"127.0.0.1","platform":"linux-x64"}},"replaces":"G3YAlATd0IlDvTfAzVw9vried-onMw8eLeTYwe_3ztk","presented":"46adc03cef537d19"},"expiresAtMs":1798656233240,"keptUntilMs":1798656233240}');
INSERT INTO public.piko_records VALUES ('\x8b00eccad939bfa6ea76b7167ecb66ff57b316ff96c9f11ced64b6204112bf8a', 'lease', 46, 1798739946577, '{"kind":"lease","key":"acme","counter":1798653536577,"nodeId":"n1","value":{"holder":"n1","untilMs":1798653546577},"expiresAtMs":1798739946577,"keptUntilMs":1798739946577}');


--
-- Data for Name: piko_usage; Type: TABLE DATA; Schema: public; Owner: -
--

INSERT INTO public.piko_usage VALUES ('2026-12-30T17.2485a03429be7ad5', 'n2', 1798653505672, NULL, 0, '{"sinceMs":1798653505672,"tenants":[],"nodeId":"n2"}');
INSERT INTO public.piko_usage VALUES ('2026-12-30T17.613d9a5cdd480657', 'n1', 1798653504050, NULL, 8024, '{"sinceMs":1798653504050,"tenants":[["",[0,0,0,0,0],[["pump-6",[0,0,0,0,2182]],["pump-1",[3,258,15,184,5382]]]]],"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-30T17.861a0032e9228205', 'n1', 1798653531682, 1798653532033, 0, '{"sinceMs":1798653531682,"tenants":[],"openAtMs":1798653532033,"nodeId":"n1"}');
INSERT INTO public.piko_usage VALUES ('2026-12-30T17.3abb6eab3be096d7', 'n1', 1798653541286, NULL, 0, '{"sinceMs":1798653541286,"tenants":[],"nodeId":"n1"}');


--
-- Name: piko_cluster piko_cluster_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_cluster
    ADD CONSTRAINT piko_cluster_pkey PRIMARY KEY (mark);


--
-- Name: piko_records piko_records_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_pkey PRIMARY KEY (id);


--
-- Name: piko_records piko_records_revision_key; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_records
    ADD CONSTRAINT piko_records_revision_key UNIQUE (revision);


--
-- Name: piko_usage piko_usage_pkey; Type: CONSTRAINT; Schema: public; Owner: -
--

ALTER TABLE ONLY public.piko_usage
    ADD CONSTRAINT piko_usage_pkey PRIMARY KEY (id);


--
-- Name: piko_format_one_row; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX piko_format_one_row ON public.piko_format USING btree ((true));


--
-- Name: piko_head_one_row; Type: INDEX; Schema: public; Owner: -
--

CREATE UNIQUE INDEX piko_head_one_row ON public.piko_head USING btree ((true));


--
-- Name: piko_records piko_edit; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_edit BEFORE UPDATE ON public.piko_records FOR EACH ROW WHEN (((new.revision = old.revision) AND (new.record <> old.record))) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_cluster piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_cluster FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_format piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_format FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_head piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_head FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_records piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_records FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_usage piko_restore; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restore BEFORE INSERT ON public.piko_usage FOR EACH ROW WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- Name: piko_records piko_restored; Type: TRIGGER; Schema: public; Owner: -
--

CREATE TRIGGER piko_restored AFTER INSERT ON public.piko_records FOR EACH STATEMENT WHEN ((current_setting('search_path'::text) = ''::text)) EXECUTE FUNCTION public.piko_merge();


--
-- PostgreSQL database dump complete
--

\unrestrict AbDGAU23bYlTVdng3bqYX2fgPvhPmSKq4JzOmDKgaq7tyLN5hqpIFPJCiqa8XJU

